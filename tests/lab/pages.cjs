// node pages.cjs NAME.html...: checks pages in Chromium, prints every problem, and writes NAME.png and NAME.pdf.
const { execSync } = require("node:child_process");
const { basename } = require("node:path");
const { pathToFileURL } = require("node:url");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

// The width of A4 between margins of 1 cm, in CSS pixels.
const PAPER = 718;

const isDark = page => page.evaluate(() => getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128);

// The rules of WCAG 2.1 AA, among them contrast, labels and access by keyboard.
async function violations(page) {
  const found = await page.evaluate(() => axe.run({ runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"] }));
  return found.violations.map(rule => `${rule.help}: ${rule.nodes[0].html.slice(0, 100)}`);
}

// Filters and sorts the table of artifacts with the keyboard alone.
async function table(page, problems) {
  const rows = page.locator("#artifacts tbody tr:visible");
  const all = await rows.count();
  await page.keyboard.press("Tab");
  await page.keyboard.type("KUBE-PROXY");
  const shown = await rows.allTextContents();
  if (shown.length !== 1 || !shown[0].includes("kube-proxy")) problems.push(`the filter shows ${shown.length} rows`);
  await page.keyboard.press("Escape");
  if ((await rows.count()) !== all) problems.push("the empty filter hides rows");
  const focused = () => page.evaluate(() => document.activeElement.textContent);
  for (let n = 0; n < 10 && (await focused()) !== "Size"; n++) await page.keyboard.press("Tab");
  for (const direction of [1, -1]) {
    await page.keyboard.press("Enter");
    const sizes = await rows.locator("[data-key]").evaluateAll(cells => cells.map(cell => +cell.dataset.key));
    if (sizes.some((size, n) => (sizes[n + 1] - size) * direction < 0)) problems.push(`not sorted by size: ${sizes}`);
  }
}

async function check(browser, file) {
  const problems = [];
  const url = pathToFileURL(file).href;
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  // Two clusters may run on the same processors.
  page.setDefaultTimeout(300_000);
  page.on("console", message => message.type() === "error" && problems.push(`console: ${message.text()}`));
  page.on("pageerror", error => problems.push(`script: ${error}`));
  page.on("request", request => request.url() === url || problems.push(`request: ${request.url()}`));
  await page.goto(url);
  await page.screenshot({ path: file.replace(/html$/, "png") });
  if (basename(file) === "inspect.html") await table(page, problems);
  await page.evaluate(axe.source);
  for (const [colorScheme, width] of [["light", 1280], ["dark", 400]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    if ((await isDark(page)) !== (colorScheme === "dark")) problems.push(`the background is not ${colorScheme}`);
    problems.push(...(await violations(page)).map(text => `${colorScheme}, ${width} px: ${text}`));
  }
  await page.emulateMedia({ media: "print" });
  await page.setViewportSize({ width: PAPER, height: 800 });
  if (await isDark(page)) problems.push("paper: the colours are those of dark mode");
  const right = await page.$$eval("table", all => Math.max(...all.map(one => one.getBoundingClientRect().right)));
  if (right > PAPER) problems.push(`paper: a table ends at ${Math.ceil(right)} of ${PAPER} px`);
  await page.pdf({ path: file.replace(/html$/, "pdf"), format: "A4", margin: { left: "1cm", right: "1cm" } });
  await page.close();
  return problems;
}

(async () => {
  const browser = await chromium.launch({ executablePath: execSync("command -v chromium").toString().trim() });
  try {
    for (const file of process.argv.slice(2)) {
      const problems = await check(browser, file);
      console.log(`   ${basename(file)}: ${problems.join("\n      ") || "no problems"}`);
      if (problems.length) process.exitCode = 1;
    }
  } finally {
    await browser.close();
  }
})();
