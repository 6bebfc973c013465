"""The lengths of outages, from 1 s to 6 minutes. Half of them last under 10 s, and 7 in 100 at least 300 s."""

CHOICES: int = 100
FIRST_LONG: int = 93


def seconds(choice: int) -> int:
    choice %= CHOICES
    if choice >= FIRST_LONG:
        return 300 + 10 * (choice - FIRST_LONG)
    return int(round(300 ** ((choice / FIRST_LONG) ** 1.5)))
