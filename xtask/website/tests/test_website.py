"""Reads the built website in Chromium, from files and from a server, without access to any other host."""

import functools
import http.server
import re
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from hooks import ADDED_FILES, COMMONMARK, ROOT
from playwright.sync_api import expect, sync_playwright

SITE = ROOT / "target/website"
SCREENSHOTS = ROOT / "target/website-screenshots"
PHONE, DESKTOP = 390, 1400
# The Markdown source of each page.
SOURCES = {path.relative_to(ROOT / "docs").as_posix(): path for path in (ROOT / "docs").rglob("*.md")}
SOURCES |= {name: ROOT / path for path, name in ADDED_FILES.items() if name.endswith(".md")}
PAGES = {name.replace(".md", ".html"): path for name, path in SOURCES.items()}
PAGES["index.html"] = PAGES.pop("README.html")
# The theme draws each diagram in a closed shadow tree, which a test could not inspect.
OPEN_SHADOW_TREES = """
    const attach = Element.prototype.attachShadow;
    Element.prototype.attachShadow = function () { return attach.call(this, {mode: "open"}); };
"""

expect.set_options(timeout=120_000)


@pytest.fixture(scope="module")
def browser():
    with sync_playwright() as playwright:
        # No name resolves, so a request for another host is reported without being sent.
        offline = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"), args=[offline])


@pytest.fixture(scope="module")
def server():
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=SITE.parent)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as httpd:
        threading.Thread(target=httpd.serve_forever, daemon=True).start()
        # A published site is not at the root of its host either.
        yield f"http://127.0.0.1:{httpd.server_port}/{SITE.name}"
        httpd.shutdown()


@pytest.fixture
def visit(browser, server):
    page = browser.new_page()
    page.set_default_timeout(120_000)
    page.add_init_script(OPEN_SHADOW_TREES)
    problems = []
    local = ("file:", "blob:", "data:", server)
    page.on("request", lambda request: request.url.startswith(local) or problems.append(request.url))
    page.on("pageerror", lambda error: problems.append(str(error)))

    def open_page(name, width, *, is_served=False):
        page.set_viewport_size({"width": width, "height": 900})
        page.goto(f"{server if is_served else SITE.as_uri()}/{name}")
        return page

    yield open_page
    page.close()
    assert problems == []


@pytest.mark.parametrize("name", PAGES)
def test_page_has_the_structure_of_its_markdown(name):
    def structure(html):
        return re.findall(r"<(/?(?:h[1-6]|ol|ul|li|pre|table|tr|td|strong))\b", html)

    article = (SITE / name).read_text().partition("<article")[2].partition("</article>")[0]
    assert structure(article) == structure(COMMONMARK.render(PAGES[name].read_text()))


@pytest.mark.parametrize(("is_served", "width"), [(False, DESKTOP), (True, PHONE)])
def test_search_finds_jobs_variables_and_checks(visit, is_served, width):
    page = visit("index.html", width, is_served=is_served)
    page.screenshot(path=SCREENSHOTS / f"index-{width}.png", full_page=True)
    if width == PHONE:
        page.locator(".md-header__button[for=__search]").click()
    for query, expected in [
        ("pve_ha_replication_rate", "variables.html"),
        ("quorum-majority", "checks.html"),
        ("PveBondDegraded", "alerts.html"),
        ("drift", "find-drift.html"),
        ("replace disk", "replace-disk.html"),
    ]:
        page.get_by_role("textbox", name="Search").fill("")
        page.get_by_role("textbox", name="Search").press_sequentially(query)
        result = page.locator(f".md-search-result__item:nth-child(-n+3) a[href*='/{expected}']").first
        expect(result).to_be_visible()
    page.screenshot(path=SCREENSHOTS / f"search-{width}.png")
    result.click()
    expect(page).to_have_url(re.compile(expected))


@pytest.mark.parametrize("name", [name for name, path in PAGES.items() if "```mermaid" in path.read_text()])
@pytest.mark.parametrize("width", [PHONE, DESKTOP])
def test_diagrams_are_drawn(visit, name, width):
    diagrams = visit(name, width).locator("div.mermaid")
    expect(diagrams).to_have_count(PAGES[name].read_text().count("```mermaid"))
    for number, diagram in enumerate(diagrams.all()):
        expect(diagram.locator("svg .node, svg .actor").first).to_be_visible()
        diagram.screenshot(path=SCREENSHOTS / f"{Path(name).stem}-diagram-{number}-{width}.png")


@pytest.mark.parametrize("name", ["index", "quick-start", "troubleshooting", "variables", "checks"])
def test_page_fits_a_phone(visit, name):
    page = visit(f"{name}.html", PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") <= PHONE
    page.screenshot(path=SCREENSHOTS / f"{name}-top-{PHONE}.png")


@pytest.mark.parametrize("target", ["missing.md", "tutorial.md#missing", "../missing.rs"])
def test_broken_link_fails_the_build(tmp_path, target):
    hook = tmp_path / "break_link.py"
    hook.write_text(f"def on_page_markdown(markdown, **_): return markdown + '[a]({target})'")
    config = f"{{INHERIT: mkdocs.yml, hooks: [{hook}, xtask/website/hooks.py]}}"
    command = [sys.executable, "-m", "mkdocs", "build", "--config-file", "-", "--site-dir", tmp_path / "site"]
    build = subprocess.run(command, input=config, text=True, capture_output=True, cwd=ROOT, check=False)
    assert build.returncode != 0
    assert "missing" in build.stderr
