"""MkDocs hooks that build the website from pages that are written for reading in the repository."""

from __future__ import annotations

import itertools
import os
import posixpath
import re
from pathlib import Path
from typing import TYPE_CHECKING

import yaml
from markdown_it import MarkdownIt
from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files
from mkdocs.utils import get_relative_url
from pymdownx.slugs import slugify
from pymdownx.superfences import fence_code_format

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
MERMAID = "assets/mermaid.min.js"
MONITORING = "collection/roles/monitoring/files"
# The files from outside `docs`: their paths in the repository, and on the website.
ADDED_FILES = {
    "README.md": "quick-start.md",
    "ARCHITECTURE.md": "architecture.md",
    "BENCHMARKS.md": "benchmarks.md",
    "CHANGELOG.md": "changelog.md",
    "LICENSE": "LICENSE.txt",
    f"{MONITORING}/sddc_pve.dashboard.json": "sddc_pve.dashboard.json",
    f"{MONITORING}/sddc_pve.rules.yml": "sddc_pve.rules.yml",
    f"{MONITORING}/sddc_pve_ceph.rules.yml": "sddc_pve_ceph.rules.yml",
    "xtask/website/assets/manual.css": "assets/manual.css",
    # The offline plugin loads its own script from the network unless it finds one with this name.
    "xtask/website/assets/search-from-files.js": "assets/iframe-worker.js",
    "target/mermaid.min.js": MERMAID,
}
LINK = re.compile(r"\[(?P<text>[^\[\]]*)\]\((?P<file>[^\s():#]+)(?P<heading>#[^\s()]*)?\)")
COMMONMARK = MarkdownIt("commonmark").enable("table")


def on_config(config: MkDocsConfig) -> None:
    """Add the settings that plain YAML cannot express, and list the modules' pages."""
    if not (ROOT / "target/mermaid.min.js").exists():
        raise PluginError("the diagram renderer is missing: run `cargo xtask website`")
    config.mdx_configs["toc"]["slugify"] = slugify(case="lower")
    diagrams = {"name": "mermaid", "class": "mermaid", "format": fence_code_format}
    config.mdx_configs["pymdownx.superfences"] = {"custom_fences": [diagrams]}
    modules = sorted((ROOT / "docs/modules").glob("*.md"))
    config.nav[-1]["Reference"][-1]["Modules"] = [{path.stem: f"modules/{path.name}"} for path in modules]
    repository = yaml.safe_load((ROOT / "collection/galaxy.yml").read_text())["repository"]
    config.extra["repository"] = None if repository.startswith("https://example.org/") else repository


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the files from outside `docs`."""
    for source, destination in ADDED_FILES.items():
        files.append(File.generated(config, destination, abs_src_path=str(ROOT / source)))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, **_: object) -> str:
    """Translate a page's links and lists."""
    source = Path(page.file.abs_src_path).relative_to(ROOT)

    def relink(link: re.Match[str]) -> str:
        target = os.path.normpath(source.parent / link["file"])
        heading = link["heading"] or ""
        if target.startswith("docs/") or target in ADDED_FILES:
            on_site = ADDED_FILES.get(target, target.removeprefix("docs/"))
            relative = posixpath.relpath(on_site, posixpath.dirname(page.file.src_uri) or ".")
            return f"[{link['text']}]({relative}{heading})"
        if not (ROOT / target).exists():
            raise PluginError(f"{source} links to {target}, which does not exist")
        if repository := config.extra["repository"]:
            return f"[{link['text']}]({repository.rstrip('/')}/blob/HEAD/{target}{heading})"
        return link["text"]

    # MkDocs takes the title from a heading only if nothing precedes it.
    markdown = re.sub(r"\A<!--.*-->\n", "", markdown)
    return indent_lists(LINK.sub(relink, markdown))


def on_page_content(html: str, page: Page, **_: object) -> str:
    """Prepare tables and diagrams for manual.css, and load the diagram renderer where it is needed."""
    html = re.sub(r"<table>.*?</table>", label_cells, html, flags=re.DOTALL)
    html, diagrams = re.subn(r'(?s)<pre class="mermaid">.*?</pre>', r'<div class="diagram">\g<0></div>', html)
    if diagrams:
        # The theme would otherwise load it from the network.
        html += f'<script src="{get_relative_url(MERMAID, page.url)}"></script>'
    return html


def on_post_build(config: MkDocsConfig) -> None:
    """Store the search worker in a script, for search-from-files.js."""
    (worker,) = Path(config.site_dir).glob("assets/javascripts/workers/search.*.min.js")
    worker.with_suffix(".inline.js").write_text(f"function searchWorker() {{\n{worker.read_text()}\n}}\n")


def label_cells(table: re.Match[str]) -> str:
    """Give each cell of a table the heading of its column."""
    headings = re.findall(r"<th\b[^>]*>(.*?)</th>", table[0])
    labels = itertools.cycle(re.sub(r'<[^>]*>|"', "", heading) for heading in headings)
    # In a table, GitHub removes the backslash before a pipe even within code.
    return re.sub(r"<td\b", lambda _: f'<td data-label="{next(labels)}"', table[0].replace("\\|", "|"))


def indent_lists(markdown: str) -> str:
    """Lay out lists as Python-Markdown needs them: four spaces a level, and blank lines around blocks."""
    lines = markdown.split("\n")
    original = list(lines)
    needs_blank_line = set()
    for token in COMMONMARK.parse(markdown):
        if token.type == "list_item_open":
            first, end = token.map
            marker = re.match(r"\S+ ", original[first].lstrip())[0]
            for number in range(first + 1, end):
                lines[number] = " " * (4 - len(marker)) + lines[number] if lines[number] else ""
            if "" in original[first : end - 1]:
                needs_blank_line.add(end)
        elif token.type in {"bullet_list_open", "ordered_list_open"} and token.level == 0:
            needs_blank_line.add(token.map[0])
    return "\n".join("\n" * (number in needs_blank_line) + line for number, line in enumerate(lines))
