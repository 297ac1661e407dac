/** Describes the permissions of a role, so that no two different ones read alike. */
import { Buffer } from "node:buffer";
import type { Permission, Role } from "../../client/index.ts";
import { escapeCharacter } from "../../lib/text.ts";
import { escapeBytes } from "./display.ts";

/** The keys of a permission are in base64 if one of them is not UTF-8. */
type StoredPermission = Permission & { readonly key_encoding?: "base64" };

/** Characters that cannot be seen, or that look like a space. */
const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/gu;
/** Text without the characters that have a meaning in a description. */
const PLAIN = /^[^ ,*"\\]+$/;

export function describeRights({ permissions, operator }: Role): string {
  const rights = permissions.map((each) => `${each.right} ${describeKeys(each)}`);
  const all = operator ? [...rights, "operate the cluster"] : rights;
  return all.length === 0 ? "no permissions" : all.join(", ");
}

function describeKeys(permission: StoredPermission): string {
  const show = (key: string): string => quoteUnlessPlain(Buffer.from(key, permission.key_encoding));
  if ("prefix" in permission) return permission.prefix === "" ? "*" : `${show(permission.prefix)}*`;
  if ("key" in permission) {
    const key = show(permission.key);
    // Quotes alone are easy to overlook around a key that was meant as a pattern.
    return key.includes("*") ? `the key ${key}` : key;
  }
  const { start, end } = permission;
  return `${show(start)} to ${end === undefined ? "the last key" : show(end)}`;
}

function quoteUnlessPlain(key: Uint8Array): string {
  const text = escapeBytes(key).replace(INVISIBLE, escapeCharacter);
  return PLAIN.test(text) ? text : `"${text.replaceAll('"', '\\"')}"`;
}
