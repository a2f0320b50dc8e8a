# tools/test exports the record of a full run, merges it on another machine, and rejects a malformed file.
python3 "$ROOT/test/lib/runner/exchange_test.py"
