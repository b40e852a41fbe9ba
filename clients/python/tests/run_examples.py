"""Runs each Python listing of the given pages as a program."""

import re
import subprocess
import sys
from pathlib import Path

for page in map(Path, sys.argv[1:]):
    listings = re.findall(r"^```python\n(.*?)^```", page.read_text(), re.M | re.S)
    assert listings, f"{page} has no examples"
    for code in listings:
        subprocess.run([sys.executable, "-Ic", code], check=True, timeout=120)
    print(f"{page.name}: {len(listings)} examples passed")
