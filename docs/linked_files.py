"""An mdBook preprocessor that makes the book self-contained.

Pages link to scenarios, sources and documents outside docs/ by relative paths, so that they work as plain files. Each
such file becomes a page of an appendix, and the links are pointed at that page.
"""

import base64
import json
import mimetypes
import os
import re
import sys
from pathlib import Path
from typing import Any

DOCS = Path(__file__).resolve().parent
ROOT = DOCS.parent
APPENDIX = DOCS / "files"
# Code is matched first, so that what looks like a link inside it stays as it is.
CODE_OR_LINK = re.compile(r"(?P<ticks>`+).*?(?P=ticks)|\]\((?P<target>[^\s():#]+)(?P<anchor>#[^\s()]*)?\)", re.DOTALL)


def page_of(file: Path) -> Path:
    """Where a file of the repository is in the book."""
    if file == DOCS / "README.md":
        return DOCS / "index.md"
    # mdBook makes only its sidebar of this file.
    if file == DOCS / "SUMMARY.md":
        return APPENDIX / "contents.md"
    if file.parent == DOCS and file.suffix in (".md", ".png", ".svg"):
        return file
    # Web servers often hide folders such as .github.
    return APPENDIX / (file.relative_to(ROOT).as_posix().removeprefix(".").removesuffix(".md") + ".md")


def as_markdown(file: Path) -> str:
    title = f"# `{file.relative_to(ROOT)}`\n\n"
    if file.is_dir():
        names = sorted(entry.name for entry in file.iterdir())
        entries = (f"[`{name}`]({file.name}/{name})" if name.endswith(".toml") else f"`{name}`" for name in names)
        return title + "".join(f"- {entry}\n" for entry in entries)
    text = file.read_text(encoding="utf-8")
    if file.suffix == ".md":
        return text
    fence = "```" + max(re.findall("`*", text))
    return f"{title}{fence}{file.suffix[1:]}\n{text.rstrip()}\n{fence}\n"


def relink(text: str, source: Path, linked: set[Path]) -> str:
    """Points the links in the text of `source` into the book. Adds the files that need a page to `linked`."""

    def replace(match: re.Match[str]) -> str:
        if not match["target"]:
            return match[0]
        file = (source.parent / match["target"]).resolve()
        if not file.exists() or not file.is_relative_to(ROOT):
            sys.exit(f"error: {source.relative_to(ROOT)} links to {match['target']}, which is not in the repository")
        if (file / "README.md").exists():
            file /= "README.md"
        page = page_of(file)
        if page.is_relative_to(APPENDIX):
            if file.suffix in (".png", ".svg"):
                data = base64.b64encode(file.read_bytes()).decode()
                return f"](data:{mimetypes.types_map[file.suffix]};base64,{data})"
            linked.add(file)
        return f"]({os.path.relpath(page, page_of(source).parent)}{match['anchor'] or ''})"

    return CODE_OR_LINK.sub(replace, text)


def chapter(name: str, page: Path, content: str, number: list[int]) -> dict[str, Any]:
    """mdBook nests chapters in the sidebar by their numbers."""
    path = page.relative_to(DOCS).as_posix()
    fields = {"name": name, "content": content, "number": number, "path": path, "source_path": path}
    return {"Chapter": {**fields, "sub_items": [], "parent_names": []}}


def main() -> None:
    _context, book = json.load(sys.stdin.buffer)
    linked: set[Path] = set()
    pages = [item["Chapter"] for item in book["items"] if "Chapter" in item]
    for page in pages:
        page["content"] = relink(page["content"], DOCS / page["source_path"], linked)

    contents: dict[Path, str] = {}
    while pending := linked - contents.keys():
        for file in pending:
            contents[file] = relink(as_markdown(file), file, linked)

    introduction = "# Linked files\n\nThe manual links to these files of the repository.\n\n"
    appendix = chapter("Linked files", APPENDIX / "index.md", introduction, [len(pages)])
    for number, file in enumerate(sorted(contents), start=1):
        name = file.relative_to(ROOT).as_posix()
        appendix["Chapter"]["content"] += f"- [`{name}`]({page_of(file).relative_to(APPENDIX)})\n"
        appendix["Chapter"]["sub_items"].append(chapter(name, page_of(file), contents[file], [len(pages), number]))
    book["items"].append(appendix)
    json.dump(book, sys.stdout)


# mdBook first asks whether the renderer is supported, and takes exit code 0 for yes.
if __name__ == "__main__" and sys.argv[1:2] != ["supports"]:
    main()
