/** The curl command that reads the selected key or prefix. */
import { textOf } from "./bytes.js";
import { pathOf } from "./routes.js";

export function curlOf({ route: { key, prefix, revision }, user, origin }) {
  const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;
  const command = (path) => {
    const url = quoted(origin + path.replace(/\?$/, ""));
    return `curl -sS ${user === null ? "" : `--user ${quoted(user)} `}${url}`;
  };
  const text = textOf(key ?? prefix);
  if (key === null) {
    const named =
      text === null ? { prefix: btoa(prefix), key_encoding: "base64" } : { prefix: text };
    return command(pathOf("/v1/kv", { ...named, revision }));
  }
  // These keys cannot be written in a path.
  if (text === null || /^\.\.?$/.test(text) || key.length > 1_024) {
    const body = JSON.stringify({ keys: [{ key: btoa(key), encoding: "base64" }] });
    return `${command(pathOf("/v1/batch/get", { revision }))} --json ${quoted(body)}`;
  }
  // Encode the key as one segment, so that `a/../b` and `a/` are not normalized.
  return command(pathOf(`/v1/kv/${encodeURIComponent(text)}`, { revision }));
}
