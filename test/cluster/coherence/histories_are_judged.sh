# What directory_histories.sh relies on: histories that are right are found so, and others refused.
python3 "$ROOT/test/lib/model/name_space_test.py"
