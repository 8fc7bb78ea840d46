"""The manual's site has every page of the index, and its links and its search work."""

import json
import re
import urllib.parse

import pytest

from artifacts import site

pytestmark = pytest.mark.full


def test_links_and_search(tmp_path):
    site.build(tmp_path)
    pages = {page: page.read_text() for page in tmp_path.rglob("index.html")}
    assert len(pages) > 50
    for page, text in pages.items():
        article = text.partition("<article")[2].partition("</article>")[0]
        assert "| ---" not in article and "```" not in article, page
        for link in re.findall(r'(?:href|src)="([^":]*)"', article):
            path, anchor = urllib.parse.urldefrag(link)
            target = (page.parent / path).resolve()
            assert target.exists(), (page, link)
            assert not anchor or f'id="{anchor}"' in pages[target / "index.html"], (page, link)
    index = json.loads((tmp_path / "search.json").read_text())
    assert any("split brain" in item["text"] and "databases" in item["location"] for item in index["items"])
