/** The console's logic that needs no browser: URLs, bytes, drafts, decoding and transactions. */
import * as fc from "fast-check";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { JSON_BODY_BYTES_MAX } from "../../../src/http/limits.ts";
import { keyFromPath } from "../../../src/http/url.ts";
import { readCompare, readOperation, txnBody } from "../../../src/http/routes/txn-body.ts";
import { childOf } from "../../../src/core/kv/mvcc/usage.ts";
import {
  bytesOfText,
  escapeBytes,
  hexDump,
  keyLabel,
  unescapeBytes,
} from "../../../src/http/console/bytes.js";
import { curlCommand } from "../../../src/http/console/curl.js";
import * as drafts from "../../../src/http/console/draft.js";
import { localInput, parseLocalInput } from "../../../src/http/console/format.js";
import { kubernetesObject } from "../../../src/http/console/kubernetes.js";
import { quotaOf } from "../../../src/http/console/quota-rules.js";
import { keysHash, parseRoute } from "../../../src/http/console/routes.js";
import * as transactions from "../../../src/http/console/transactions.js";
import { POD } from "./pod.ts";

const anyBytes = fc.oneof(
  fc.uint8Array({ minLength: 1 }).map((array) => Buffer.from(array).toString("latin1")),
  fc.string({ unit: "binary", minLength: 1 }).map(bytesOfText),
  fc.constantFrom("a/../b", "a&b=c#d%2F+", "\\x41", "\xef\xbb\xbf{}\r\n"),
);
const draftOf = (value: string) =>
  drafts.draftOf({ key: "k", value, revision: 3, expiresAt: null });

describe("console URLs", () => {
  test("round-trip any key through a browser's URL parser", async () => {
    await fc.assert(
      fc.property(anyBytes, (key) => {
        const { hash } = new URL(`http://n1/ui${keysHash({ key, revision: 7 })}`);
        expect(parseRoute(hash)).toMatchObject({ tab: "keys", key, prefix: null, revision: 7 });
      }),
    );
  });

  test("ignore invalid parts", () => {
    expect(parseRoute("#/nowhere").tab).toBe("cluster");
    expect(parseRoute("#/keys?revision=-1&lease=../x&prefix=%zz")).toMatchObject({
      revision: null,
      lease: null,
      prefix: "%zz",
    });
  });

  test.each(["x/../victim", "victim/", "victim//", "a b?c#d%2F"])(
    "for curl preserve the key %s",
    (key) => {
      const route = { key, prefix: null, revision: null };
      const [, url] = curlCommand({ route, user: null, origin: "http://n1" }).split("'");
      expect(keyFromPath(new URL(url).pathname, "/v1/kv/")).toBe(key);
    },
  );
});

describe("key and value bytes", () => {
  test("round-trip through escaping", async () => {
    await fc.assert(fc.property(anyBytes, (bytes) => unescapeBytes(escapeBytes(bytes)) === bytes));
  });

  test.each([
    [" a b ", "\\x20a b\\x20"],
    ["ü  b", "ü\\x20 b"],
    ["a\u00a0\u200bb", "a\\xc2\\xa0\\xe2\\x80\\x8bb"],
    ["\\x41 ", "\\x5cx41\\x20"],
  ])("have ambiguous whitespace escaped reversibly: %j", (text, label) => {
    expect(keyLabel(bytesOfText(text))).toBe(label);
    expect(unescapeBytes(label)).toBe(bytesOfText(text));
  });

  test("are shown as text only if every character is visible", () => {
    const names = [bytesOfText("ü/x"), "a\xff", "a\nb", bytesOfText("\u202e")];
    expect(names.map(keyLabel)).toEqual(["ü/x", "a\\xff", "a\\x0ab", "\\xe2\\x80\\xae"]);
    expect(hexDump("A\0", 16)).toEqual([`000010  ${"41 00".padEnd(47)}  A.`]);
  });
});

describe("a value in the editor", () => {
  test("saves the same bytes if it is untouched, also after a change of format", async () => {
    await fc.assert(
      fc.property(anyBytes, (value) => {
        const draft = draftOf(value);
        const hex = { ...draft, ...drafts.convertFormat(draft, "hex") };
        const back = { ...hex, ...drafts.convertFormat(hex, "text") };
        for (const each of [draft, hex, back]) {
          expect([drafts.draftToChange(each).value, drafts.isModified(each)]).toEqual([
            value,
            false,
          ]);
        }
      }),
    );
  });

  test("restores its mixed line endings on undo", () => {
    const draft = draftOf("a\r\nb\nc");
    const cut = { ...draft, text: drafts.textAfterEdit(draft, "") };
    expect(drafts.isModified(cut)).toBe(true);
    expect(drafts.textAfterEdit(cut, "a\nb\nc")).toBe("a\r\nb\nc");
  });

  test("reports invalid JSON, hex and TTLs", () => {
    expect(drafts.valueError({ format: "hex", text: "0a f" })).toMatch(/^Invalid hex/);
    const isValid = (ttl: string) => drafts.ttlError({ ttl, keepsExpiry: false }) === null;
    expect(["", " 60 ", "0.5", "0", "-1", "5m"].filter(isValid)).toEqual(["", " 60 ", "0.5"]);
  });
});

describe("a Kubernetes object", () => {
  test("is decoded from Protocol Buffers", () => {
    const { kind, fields, labels } = kubernetesObject(POD);
    expect([kind, Object.fromEntries(labels)]).toEqual(["Pod", { app: "web", tier: "frontend" }]);
    expect(Object.fromEntries(fields)).toMatchObject({
      Name: "web-7d9f",
      Namespace: "shop",
      Created: "2026-01-01T00:00:00Z",
      Owners: "ReplicaSet/web",
    });
  });

  test("is decoded from JSON, or recognized as encrypted", () => {
    const json = '{"apiVersion":"a.io/v1","kind":"Widget","metadata":{"name":"w"}}';
    expect(kubernetesObject(json).fields).toContainEqual(["Name", "w"]);
    expect(kubernetesObject("k8s:enc:aescbc:v1:key1:\xff").kind).toBe("Encrypted object");
  });

  test("is not detected in corrupt or unrelated values", () => {
    const values = [POD.slice(0, -3), "k8s\0\xff", '{"apiVersion":"v1","kind":"A"}', "{}", ""];
    expect(values.map(kubernetesObject)).toEqual(values.map(() => null));
  });
});

describe("a transaction", () => {
  test("compares every key's revision, in a request that the server accepts", () => {
    const changes = [
      { key: "b", revision: 7, value: "new", ttl: "keep" },
      { key: "c", revision: 8, value: null },
      { key: "\xff", revision: 0, value: "new" },
    ];
    const body = JSON.parse(JSON.stringify(transactions.guardedTxn(changes)));
    const { compare, success } = txnBody.parse(body);
    expect({
      compares: compare.map((item) => readCompare(item, [])),
      success: success.map((item) => readOperation(item, [])),
    }).toMatchObject({
      compares: [
        { key: "b", target: "modRevision", relation: "=", number: 7 },
        { key: "c", target: "modRevision", relation: "=", number: 8 },
        { key: "\xff", target: "modRevision", relation: "=", number: 0 },
      ],
      success: [
        { type: "put", key: "b", lease: { kind: "mustKeep" } },
        { type: "delete", key: "c" },
        { type: "put", key: "\xff", lease: { kind: "none" } },
      ],
    });
  });

  test("is rejected beyond the server's limit", () => {
    expect(transactions.sizeError("x".repeat(JSON_BODY_BYTES_MAX - 2))).toBeNull();
    expect(transactions.sizeError("x".repeat(JSON_BODY_BYTES_MAX))).toMatch(/the limit is/);
  });
});

describe("a prefix quota", () => {
  test("with each_child is shown on exactly the sub-prefixes that it limits", async () => {
    const name = fc.string({ unit: fc.constantFrom("a", "/"), maxLength: 4 });
    await fc.assert(
      fc.property(name, name, (prefix, rest) => {
        const child = childOf(prefix + rest, prefix.length);
        const quotas = [{ prefix, each_child: true, max_bytes: 10, max_keys: null }];
        const shareOf = (one) => quotaOf({ ...one, bytes: 5, keys: 1 }, quotas)?.share;
        expect(shareOf(child)).toBe(0.5);
        expect(shareOf({ prefix, isKey: false })).toBeUndefined();
        expect(shareOf({ prefix: `${child.prefix}a/a/`, isKey: false })).toBeUndefined();
      }),
    );
  });

  test("is shown by its most used limit, bytes or keys", () => {
    const quotas = [
      { prefix: "", each_child: true, max_bytes: 100, max_keys: null },
      { prefix: "a/", each_child: false, max_bytes: 200, max_keys: 4 },
    ];
    const used = (bytes, keys) => quotaOf({ prefix: "a/", isKey: false, bytes, keys }, quotas);
    expect(used(50, 1)).toEqual({ unit: "bytes", limit: 100, share: 0.5, maxBytes: 100 });
    expect(used(50, 3)).toEqual({ unit: "keys", limit: 4, share: 0.75, maxBytes: 100 });
  });
});

test("a local time is rejected if daylight saving skips or repeats it", () => {
  vi.stubEnv("TZ", "Europe/Berlin");
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(parseLocalInput("2026-05-04T14:05").toISOString()).toBe("2026-05-04T12:05:00.000Z");
  expect(localInput("2026-01-04T13:05:07Z")).toBe("2026-01-04T14:05:07");
  expect(() => parseLocalInput("2026-03-29T02:30")).toThrow(/clocks changed/);
  expect(() => parseLocalInput("2026-10-25T02:30:10")).toThrow(/clocks changed/);
  expect(() => parseLocalInput("")).toThrow(/Enter a date/);
});
