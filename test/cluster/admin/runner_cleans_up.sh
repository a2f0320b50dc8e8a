# After a timeout or an interrupt, tools/test takes down all clusters of a script. A timeout keeps their logs.
python3 "$ROOT/test/lib/runner/cleanup_test.py"
