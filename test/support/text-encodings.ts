/** The encodings and line endings with which editors and shells save text files. */
import { Buffer } from "node:buffer";

const windows = (text: string) => text.replaceAll("\n", "\r\n");

export const SAVED_AS: readonly (readonly [name: string, save: (text: string) => Buffer])[] = [
  ["no change", (text) => Buffer.from(text)],
  ["no final line feed", (text) => Buffer.from(text.trimEnd())],
  ["a BOM and CRLF", (text) => Buffer.from(`\ufeff${windows(text)}`)],
  ["CR", (text) => Buffer.from(text.replaceAll("\n", "\r"))],
  ["UTF-16LE", (text) => Buffer.from(`\ufeff${windows(text)}`, "utf16le")],
  ["UTF-16BE", (text) => Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
];
