//! Tests the HTML report of report.yml in Chromium, using fictitious clusters rendered by Ansible alone. The report
//! must be legible in both colour schemes and at both widths, must not fetch anything, and must show all data from
//! nodes as plain text.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;

use crate::command::Cmd;
use crate::project::Project;
use crate::{tool, venv};

/// Viewport widths of a phone and a desktop, in pixels.
const WIDTHS: [u32; 2] = [390, 1280];
/// The test clusters. Each has a file in `xtask/report`.
const CASES: [&str; 6] = ["healthy", "sick", "silent", "hostile", "tame", "many"];
/// Minimum number of text elements in a report. An empty page would pass all other checks.
const MIN_TEXT_ELEMENTS: usize = 60;

/// The browser's measurements of one report at one width.
#[derive(Debug, Deserialize)]
pub struct Rendering {
    name: String,
    width: u32,
    #[serde(rename = "faults")]
    defects: Vec<String>,
    #[serde(rename = "texts")]
    text_count: usize,
    height: u32,
    /// The report's elements with the names of their attributes.
    #[serde(rename = "shape")]
    structure: String,
}

/// A colour scheme, with the value of the corresponding Blink setting.
#[derive(Clone, Copy)]
pub enum Scheme {
    /// Light text on a dark background.
    Dark = 0,
    /// Dark text on a light background.
    Light = 1,
}

impl Scheme {
    fn name(self) -> &'static str {
        match self {
            Scheme::Dark => "dark",
            Scheme::Light => "light",
        }
    }
}

/// The `browser` layer: renders and checks the report of every test cluster.
pub fn report(project: &Project) -> Result<()> {
    venv::ensure(project)?;
    let browser = Browser::at(project, project.target().join("report"))?;
    // Strings in the hostile cluster point to this port, so any request for them is detected.
    let canary = TcpListener::bind("127.0.0.1:0").context("can't open a port for the canary")?;
    canary.set_nonblocking(true)?;
    write_reports(project, &browser.directory, &CASES, canary.local_addr()?.port())?;

    let mut count = 0;
    for scheme in [Scheme::Light, Scheme::Dark] {
        let renderings = browser.measure(&CASES, &WIDTHS, scheme)?;
        for rendering in &renderings {
            let label = format!("{} at {} px, {}", rendering.name, rendering.width, scheme.name());
            ensure!(rendering.defects.is_empty(), "{label}:\n{}", rendering.defects.join("\n"));
            ensure!(
                rendering.text_count >= MIN_TEXT_ELEMENTS,
                "{label}: only {} text elements",
                rendering.text_count
            );
            count += rendering.text_count;
        }
        check_same_structure(&renderings)?;
        for rendering in &renderings {
            browser.screenshot(rendering, scheme)?;
        }
    }
    check_defects_are_detected(&browser)?;
    ensure!(canary.accept().is_err(), "a report fetched a URL that was part of a node's data");
    println!(
        "{} reports, {count} text elements measured, screenshots in {}",
        CASES.len(),
        browser.directory.display()
    );
    Ok(())
}

/// Checks a report that a play has written, at every width and in both colour schemes. `output_dir` is emptied and
/// receives the screenshots.
pub fn check_legible(project: &Project, output_dir: PathBuf, report_file: &Path) -> Result<()> {
    let browser = Browser::at(project, output_dir)?;
    fs::copy(report_file, browser.directory.join("written.html")).context("no report was written")?;
    for scheme in [Scheme::Light, Scheme::Dark] {
        for rendering in browser.measure(&["written"], &WIDTHS, scheme)? {
            ensure!(
                rendering.defects.is_empty(),
                "{} px, {}:\n{}",
                rendering.width,
                scheme.name(),
                rendering.defects.join("\n")
            );
            ensure!(rendering.text_count >= MIN_TEXT_ELEMENTS, "only {} text elements", rendering.text_count);
            browser.screenshot(&rendering, scheme)?;
        }
    }
    Ok(())
}

/// Checks that the hostile report has the same elements and attributes as the harmless one. A string that broke out of
/// its context would add one.
fn check_same_structure(renderings: &[Rendering]) -> Result<()> {
    let structure_of = |name: &str| {
        renderings
            .iter()
            .find(|rendering| rendering.name == name)
            .context("a rendering is missing")
            .map(|rendering| &rendering.structure)
    };
    let (hostile, tame) = (structure_of("hostile")?, structure_of("tame")?);
    let differing = hostile
        .lines()
        .zip(tame.lines())
        .enumerate()
        .find(|(_, (hostile_element, tame_element))| hostile_element != tame_element);
    if let Some((index, (hostile_element, tame_element))) = differing {
        bail!(
            "hostile strings change the report: element {index} is {hostile_element:?}, but it is {tame_element:?} with harmless strings"
        );
    }
    ensure!(hostile == tame, "hostile strings change the number of elements");
    Ok(())
}

/// Tests the measurement itself: every defect of a deliberately broken page must be reported.
fn check_defects_are_detected(browser: &Browser) -> Result<()> {
    let renderings = browser.measure(&["broken"], &WIDTHS[..1], Scheme::Light)?;
    let detected = renderings.first().map(|rendering| rendering.defects.join("\n")).unwrap_or_default();
    for defect in [
        "px wide in 390",
        "element script",
        "style with url()",
        "has onclick",
        "leads to",
        "fetches",
        "a contrast of",
        "px high",
    ] {
        ensure!(detected.contains(defect), "measure.html did not detect {defect:?}: {detected}");
    }
    Ok(())
}

fn write_reports(project: &Project, output_dir: &Path, cases: &[&str], canary_port: u16) -> Result<()> {
    let values = serde_json::json!({
        "templates": project.path("playbooks/templates"),
        "into": output_dir,
        "cases": cases,
        "canary": canary_port,
    });
    venv::program(project, "ansible-playbook")
        .args(["--inventory", "localhost,", "--connection", "local", "--extra-vars", &values.to_string()])
        .arg(project.path("xtask/report/render.yml"))
        .env("ANSIBLE_LOCALHOST_WARNING", "0")
        .run()
}

/// Debian's Chromium, with the directory that holds the pages and screenshots.
pub struct Browser {
    directory: PathBuf,
}

impl Browser {
    /// Installs Chromium if it is missing, and empties the output directory.
    pub fn at(project: &Project, output_dir: PathBuf) -> Result<Browser> {
        tool::require("chromium", "chromium")?;
        if output_dir.exists() {
            fs::remove_dir_all(&output_dir)
                .with_context(|| format!("can't empty {}", output_dir.display()))?;
        }
        fs::create_dir_all(&output_dir).with_context(|| format!("can't create {}", output_dir.display()))?;
        for page in ["measure.html", "broken.html"] {
            fs::copy(project.path("xtask/report").join(page), output_dir.join(page)).context(page)?;
        }
        Ok(Browser { directory: output_dir })
    }

    fn command(&self, scheme: Scheme) -> Cmd {
        Cmd::new("timeout")
            .args([
                "--kill-after",
                "5",
                "120",
                "chromium",
                "--headless",
                "--disable-gpu",
                "--hide-scrollbars",
            ])
            // The sandbox does not work for root, and containers have little shared memory. The pages are our own, so
            // they can be trusted.
            .args(["--no-sandbox", "--disable-dev-shm-usage", "--allow-file-access-from-files"])
            .arg(format!("--user-data-dir={}", self.directory.join("profile").display()))
            .arg(format!("--blink-settings=preferredColorScheme={}", scheme as u8))
    }

    /// Returns the results of measure.html for the given reports.
    pub fn measure(&self, names: &[&str], widths: &[u32], scheme: Scheme) -> Result<Vec<Rendering>> {
        let widths: Vec<String> = widths.iter().map(u32::to_string).collect();
        let page = self.directory.join("measure.html");
        let url =
            format!("file://{}?reports={}&widths={}", page.display(), names.join(","), widths.join(","));
        let dom = self.command(scheme).args(["--virtual-time-budget=30000", "--dump-dom", &url]).read()?;
        let result = dom.split_once("<pre id=\"result\">").and_then(|(_, rest)| rest.split_once("</pre>"));
        let result = result.context("measure.html produced no result")?.0;
        let result = result.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&");
        serde_json::from_str(&result)
            .with_context(|| format!("can't parse the result of measure.html: {result:?}"))
    }

    /// Takes a screenshot of the top of a report, for the documentation.
    pub fn screenshot_top(&self, report: &Path, image: &Path) -> Result<()> {
        self.command(Scheme::Light)
            .arg("--window-size=1100,750")
            .arg(format!("--screenshot={}", image.display()))
            .arg(format!("file://{}", report.display()))
            .read()
            .map(drop)
    }

    /// Takes a screenshot of a whole report, for manual review.
    fn screenshot(&self, rendering: &Rendering, scheme: Scheme) -> Result<()> {
        let Rendering { name, width, height, .. } = rendering;
        let file = self.directory.join(format!("{name}-{width}-{}.png", scheme.name()));
        self.command(scheme)
            .arg(format!("--window-size={width},{height}"))
            .arg(format!("--screenshot={}", file.display()))
            .arg(format!("file://{}", self.directory.join(format!("{name}.html")).display()))
            .read()?;
        let image = fs::read(&file).with_context(|| format!("can't read {}", file.display()))?;
        // The 8-byte signature is followed by the header chunk's length and type, then the width and height (PNG
        // specification, 11.2.2).
        let size = image.get(16..24).map(|size| {
            let number = |offset: usize| {
                u32::from_be_bytes([size[offset], size[offset + 1], size[offset + 2], size[offset + 3]])
            };
            (number(0), number(4))
        });
        ensure!(size == Some((*width, *height)), "{} has the unexpected dimensions {size:?}", file.display());
        Ok(())
    }
}
