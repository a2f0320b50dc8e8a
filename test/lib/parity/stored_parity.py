"""Checks the fragment files of one object against docs/formats/parity.md: their lengths, the parity, and equal tables.

stored_parity.py K+M FILE...
"""

import sys
from pathlib import Path

UNIT_BYTES = 1 << 20
TABLE_BYTES_PER_UNIT = 128
POLYNOMIAL = 0x11D


def multiply(left, right):
    product = 0
    while right:
        if right & 1:
            product ^= left
        left, right = left << 1, right >> 1
        if left & 0x100:
            left ^= POLYNOMIAL
    return product


def divide(data, divisor):
    """Divides each byte in GF(256), and returns the result as one integer."""
    quotients = {multiply(quotient, divisor): quotient for quotient in range(256)}
    return int.from_bytes(data.translate(bytes(quotients[value] for value in range(256))))


def find_problem(data_count, parity_count, paths):
    paths = sorted(paths, key=lambda path: path.name)
    if [int(path.name[-6:-4], 16) - 1 for path in paths] != list(range(data_count + parity_count)):
        return f"these are not the fragments of one object: {[path.name for path in paths]}"
    fragments = [path.read_bytes() for path in paths]
    rows = max(1, len(fragments[0]) // UNIT_BYTES)
    body_bytes, table_bytes = rows * UNIT_BYTES, rows * TABLE_BYTES_PER_UNIT * data_count
    lengths = list(map(len, fragments))
    if lengths != [body_bytes] * data_count + [body_bytes + table_bytes] * parity_count:
        return f"the fragments have wrong lengths: {lengths}"
    for number in range(data_count, data_count + parity_count):
        wanted = 0
        for column, data in enumerate(fragments[:data_count]):
            wanted ^= divide(data, number ^ column)
        if fragments[number][:body_bytes] != wanted.to_bytes(body_bytes):
            return f"fragment {number} has wrong parity"
        if fragments[number][body_bytes:] != fragments[data_count][body_bytes:]:
            return f"fragment {number} has another table than fragment {data_count}"
    return None


if __name__ == "__main__":
    sys.exit(find_problem(*map(int, sys.argv[1].split("+")), map(Path, sys.argv[2:])))
