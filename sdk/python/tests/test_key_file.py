"""The cases are those of the Go and Spring libraries too."""

import json
import re
from pathlib import Path

import pytest

from postrider._decode.reader import Reader

SDK = Path(__file__).parents[2]
GOOD = (SDK.parent / "payload/protect/testdata/keys.json").read_text()
CASES = json.loads((SDK / "key-file-cases.json").read_bytes())["cases"]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_a_bad_key_file_is_refused_with_what_is_wrong_and_where(case, tmp_path):
    file = tmp_path / "keys.json"
    file.write_text(GOOD.replace(case["replace"], case["with"], 1) if "replace" in case else case["text"], "utf-8")
    if "says" not in case:
        Reader(file)
        return
    with pytest.raises(ValueError, match=re.escape(f"key file {file}: ") + ".*" + re.escape(case["says"])) as refused:
        Reader(file)
    assert "AQIDBAUG" not in str(refused.value)
    assert refused.value.__context__ is None
