"""The command `ottla`."""

import os
import sys

from ottla.cluster import binary


def main() -> None:
    """Replaces this process with the binary."""
    os.execv(binary(), ["ottla", *sys.argv[1:]])


if __name__ == "__main__":
    main()
