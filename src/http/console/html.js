/** Preact, with HTM templates in place of JSX, so that the console needs no build step. */
import htm from "./lib/htm.js";
import { h } from "./lib/preact.js";

export { render } from "./lib/preact.js";
export { useEffect, useLayoutEffect, useMemo, useRef, useState } from "./lib/preact-hooks.js";

export const html = htm.bind(h);
