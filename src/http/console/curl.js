/** The curl command that reads the selected key or prefix. */
import { decodeUtf8 } from "./bytes.js";
import { apiPath } from "./routes.js";

export function curlCommand({ route: { key, prefix, revision }, user, origin }) {
  const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;
  const command = (path) => {
    const url = quoted(origin + path.replace(/\?$/, ""));
    return `curl -sS ${user === null ? "" : `--user ${quoted(user)} `}${url}`;
  };
  const text = decodeUtf8(key ?? prefix);
  if (key === null) {
    const named =
      text === null ? { prefix: btoa(prefix), key_encoding: "base64" } : { prefix: text };
    return command(apiPath("/v1/kv", { ...named, revision }));
  }
  // These keys cannot be written in a path.
  if (text === null || /^\.\.?$/.test(text) || key.length > 1_024) {
    const body = JSON.stringify({ keys: [{ key: btoa(key), encoding: "base64" }] });
    return `${command(apiPath("/v1/batch/get", { revision }))} --json ${quoted(body)}`;
  }
  // Encode the key as one segment, so that `a/../b` and `a/` are not normalized.
  return command(apiPath(`/v1/kv/${encodeURIComponent(text)}`, { revision }));
}
