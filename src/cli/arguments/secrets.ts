/** Keeps the passwords and tokens of the arguments out of the output, which may be logged. */
import { parseEndpoint } from "../../client/transport/endpoint.ts";

const USER_OPTIONS: readonly string[] = ["--user", "-u"];
const ENDPOINT_OPTIONS: readonly string[] = ["--endpoints", "-e"];
/** Offline commands accept these settings of a node, but do not use them. */
const SECRET_SETTINGS: readonly string[] = ["--root-password", "--join-token"];

/** An option with a secret, which may also be one of another program, and a joined value. */
const SECRET_OPTION = /^(?<shown>(?:-u|--(?:from-)?user=)[^:]*:|--[\w-]*(?:password|token)=)./s;
const NAME_OF_SECRET_OPTION = /^(-u|--(from-)?user|--[\w-]*(password|token))/;
/** An API token, wherever it was typed. */
const TOKEN = /quorate_[\w-]{32}/g;
/** These take URLs, which may lack their scheme. So does the `--from` of an import. */
const URL_OPTION = /^(-e|--(endpoints|join|initial-cluster|[\w-]*urls?)(?==|$))/;
const FROM_OPTION = /^--from(?==|$)/;
/** A backup location that has the URL of its server. */
const LOCATION_WITH_URL = /s3:\/\/[^?]*\?.*endpoint=/s;
/** A scheme that is not followed by a whole host and port, and so may be followed by a password. */
const SCHEME_BEFORE_LOGIN = /:\/\/(?!([^:/@]*@)?(\[[^\]]*\]|[^:/@]*)(:\d+)?([/?#]|$))/;
/** A comma that separates URLs, unlike one in a password. */
const URL_SEPARATOR = /,(?=(?:[\w.-]+=)?\w+:\/\/)/;

/**
 * Replaces the secrets of this process's arguments in a message. Each is found together with the
 * text around it, because a short password also occurs in ordinary words.
 */
export function hideSecrets(message: string): string {
  const words = [...process.argv.slice(2), "--endpoints", process.env["QUORATE_ENDPOINTS"] ?? ""];
  let text = message;
  for (const [at, word] of words.entries()) {
    for (const token of word.match(TOKEN) ?? []) text = text.replaceAll(token, "quorate_…");
    const shown = SECRET_OPTION.exec(word)?.groups?.["shown"];
    if (shown !== undefined) text = text.split(word).join(`${shown}…`);
    for (const password of mayHaveLogin(words, at) ? passwordsOfUrls(word) : []) {
      // The errors of settings quote their values as JSON.
      const escaped = JSON.stringify(password).slice(1, -1);
      text = text.replaceAll(password, ":…@").replaceAll(escaped, ":…@");
    }
  }
  return text;
}

/**
 * Whether a word is in the place of a URL, or looks like a URL with a login. Keys and paths such as
 * `oci://host:5000/app@sha256:abc` also have a colon and a later `@`, but no password.
 */
function mayHaveLogin(words: readonly string[], at: number): boolean {
  const [word = "", before = ""] = [words[at], words[at - 1]];
  const options = words.includes("import") ? [URL_OPTION, FROM_OPTION] : [URL_OPTION];
  const isValue = options.some(
    (option) => option.test(word) || option.exec(before)?.[0] === before,
  );
  return isValue || LOCATION_WITH_URL.test(word) || SCHEME_BEFORE_LOGIN.test(word);
}

/** Returns each `:password@`. A URL in an error is often invalid, so it cannot be parsed. */
function passwordsOfUrls(list: string): string[] {
  return list.split(URL_SEPARATOR).flatMap((url) => {
    return /:(?!\/\/).+@/s.exec(url.replace(/^[^@]*?:\/\//, ""))?.[0] ?? [];
  });
}

/** Whether the arguments have an option whose secret may have spilled into the next argument. */
export function hasSecretOption(): boolean {
  return process.argv.slice(2).some((word) => NAME_OF_SECRET_OPTION.test(word));
}

/**
 * Returns the words of a command that the user can run again, and that then asks for the password.
 * The value of each option must be a word of its own.
 */
export function withoutSecrets(words: readonly string[]): string[] {
  const { env } = process;
  const hasUser = words.some((word) => USER_OPTIONS.includes(word));
  // Any of these takes precedence over the credentials of an endpoint.
  const hasLogin = hasUser || Boolean(env["QUORATE_USER"] || env["QUORATE_TOKEN"]);
  return words.flatMap((word, at) => {
    const option = words[at - 1] ?? "";
    if (SECRET_SETTINGS.includes(word) || SECRET_SETTINGS.includes(option)) return [];
    if (USER_OPTIONS.includes(option)) return word.replace(/:.*/s, "");
    if (!ENDPOINT_OPTIONS.includes(option)) return locationWithoutLogin(word);
    const endpoints = word.split(",");
    const list = endpoints.map(endpointWithoutLogin).join(",");
    const login = endpoints.map((each) => URL.parse(each)).find((url) => url?.password);
    if (hasLogin || !login?.username) return list;
    return [list, "--user", decodeURIComponent(login.username)];
  });
}

/** A name without a password is removed too, as it may be the token of a proxy. */
function endpointWithoutLogin(endpoint: string): string {
  const url = URL.parse(endpoint);
  return url?.username || url?.password ? parseEndpoint(endpoint).url : endpoint;
}

/** The credentials in `s3://bucket?endpoint=URL` are never used, so the location is the same. */
export function locationWithoutLogin(location: string): string {
  return location.replace(/^(s3:\/\/[^?]*\?endpoint=(?:\w+:\/\/)?)[^/]*@/, "$1");
}
