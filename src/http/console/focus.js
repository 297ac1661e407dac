/** Keeps the keyboard's place when the element that has the focus disappears. */

export function keepFocus() {
  /** The element that had the focus last, followed by the sections around it. */
  let path = [];
  document.addEventListener("focusin", (event) => {
    const sections = event.composedPath().filter((each) => each.matches?.("section"));
    path = [event.target, ...sections];
  });
  const observer = new MutationObserver(() => {
    if (path.length === 0 || path[0].isConnected || document.activeElement !== document.body)
      return;
    const section = path.find((each) => each.isConnected) ?? document.querySelector("main");
    section.tabIndex = -1;
    section.focus({ preventScroll: true });
  });
  observer.observe(document.body, { childList: true, subtree: true });
}
