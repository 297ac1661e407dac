/** The console in a browser tab, with a record of its requests and errors. */
import type { Browser, Locator, Page, Route } from "playwright-core";

export class ConsolePage {
  readonly page: Page;
  readonly requests: string[] = [];
  /** Uncaught exceptions, and violations of the Content-Security-Policy. */
  readonly errors: string[] = [];

  private constructor(page: Page) {
    this.page = page;
    page.setDefaultTimeout(Number(process.env["BROWSER_TIMEOUT_MS"] ?? 120_000));
    page.on("request", (request) => this.requests.push(request.url()));
    page.on("pageerror", (error) => this.errors.push(String(error)));
    page.on("console", (message) => {
      if (/Content.Security.Policy/.test(message.text())) this.errors.push(message.text());
    });
  }

  static async open(browser: Browser, url: string): Promise<ConsolePage> {
    const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
    const opened = new ConsolePage(page);
    await page.goto(url);
    return opened;
  }

  get hash(): string {
    return new URL(this.page.url()).hash;
  }

  async go(hash: string): Promise<void> {
    await this.page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
  }

  /** Waits for an element with this text. The error says what the page shows instead. */
  async shows(text: string | RegExp, selector = "body"): Promise<void> {
    try {
      await this.page.locator(selector, { hasText: text }).first().waitFor();
    } catch (error) {
      const shown = await this.page.innerText("body", { timeout: 5_000 }).catch(String);
      error.message += `\n${this.page.url()} shows:\n${shown.slice(0, 2_000)}`;
      throw error;
    }
  }

  button(name: string, within = "body"): Locator {
    return this.page.locator(within).getByRole("button", { name, exact: true });
  }

  click(name: string, within = "body"): Promise<void> {
    return this.button(name, within).click();
  }

  fill(label: string, text: string): Promise<void> {
    return this.page.getByLabel(label, { exact: true }).fill(text);
  }

  /** Submits the dialog, and waits until it has closed. */
  async confirm(action: string): Promise<void> {
    await this.click(action, "dialog");
    await this.button(action, "dialog").waitFor({ state: "detached" });
  }

  /** Switches the preview of an undo to the state of a key or folder before the change. */
  async previewEarlierState(name: string): Promise<void> {
    await this.click(`Preview ${name} before this change (also reverts later changes)`, "dialog");
    await this.shows(`Return ${name} to revision`, "dialog h2");
  }

  /** Replaces the text in the editor. */
  async type(text: string): Promise<void> {
    await this.page.locator(".cm-content").focus();
    await this.page.keyboard.press("ControlOrMeta+a");
    await this.page.keyboard.insertText(text);
  }

  /** Saves the draft, and waits until the editor has closed. */
  async save(): Promise<void> {
    await this.click("Save");
    await this.page.locator(".editor").waitFor({ state: "detached" });
  }

  /** Waits until no element has this text. */
  async lacks(text: string | RegExp, selector: string): Promise<void> {
    await this.page.locator(selector, { hasText: text }).first().waitFor({ state: "detached" });
  }

  /** Waits for this many polls, and returns the matching requests that were sent meanwhile. */
  async requestsDuring(polls: number, url: RegExp): Promise<string[]> {
    const start = this.requests.length;
    for (let seen = 0; seen < polls; seen += 1) await this.page.waitForRequest("**/v1/overview");
    return this.requests.slice(start).filter((each) => url.test(each));
  }

  /** Lets the next request to a matching URL reach the node, and drops its response. */
  async loseResponse(url: string | RegExp): Promise<void> {
    const lose = async (route: Route) => {
      await route.fetch();
      await route.abort();
    };
    await this.page.route(url, lose, { times: 1 });
  }

  /** Holds back the response to the next matching request, until `release` is called. */
  async delayResponse(url: string | RegExp) {
    const [arrived, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const delay = async (route: Route) => {
      const response = await route.fetch();
      arrived.resolve();
      await released.promise;
      await route.fulfill({ response });
    };
    await this.page.route(url, delay, { times: 1 });
    return { arrived: arrived.promise, release: released.resolve };
  }

  async signIn(name: string, password: string): Promise<void> {
    await this.fill("User name", name);
    await this.fill("Password", password);
    await this.click("Sign in");
  }
}
