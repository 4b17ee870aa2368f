"""Prints clock-changes.tsv from zdump and Python's zoneinfo, which share no code with Node.js."""

import subprocess
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo

# Besides the usual: a step of 30 minutes, one at midnight, one at 02:45, and one of two hours.
ZONES = """Europe/Paris America/New_York Australia/Lord_Howe America/Santiago Pacific/Chatham
Antarctica/Troll""".split()

print("zone", "change", "old offset", "new offset", "skipped or repeated", "is due", sep="\t")
for zone in ZONES:
    lines = subprocess.check_output(["zdump", "-V", "-c", "2027,2037", zone], text=True).splitlines()
    for before, after in zip(lines[::2], lines[1::2]):
        change = datetime.strptime(" ".join(after.split()[2:6]), "%b %d %H:%M:%S %Y")
        old, new = (int(line.split("gmtoff=")[1]) // 60 for line in (before, after))
        wall = change + timedelta(minutes=(old + new) / 2)
        due = wall.replace(tzinfo=ZoneInfo(zone)).astimezone(timezone.utc)
        print(zone, f"{change:%FT%RZ}", old, new, f"{wall:%FT%R}", f"{due:%FT%RZ}", sep="\t")
