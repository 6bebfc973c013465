"""The slow stream that `kubectl exec` reads. This program imports little, because it starts again and again."""

import hashlib
import sys
import time

BLOCKS: int = 15


def block(number: int) -> bytes:
    return hashlib.shake_128(str(number).encode()).digest(8192)


if __name__ == "__main__":
    for number in range(BLOCKS):
        time.sleep(1)
        sys.stdout.buffer.write(block(number))
        sys.stdout.buffer.flush()
