/** Helpers that write Markdown. */

export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats flags in plain text as code, and escapes what Markdown or HTML would interpret. */
export function prose(text: string): string {
  return text
    .replace(/[\\<*]/g, "\\$&")
    .replace(/(?<![\w-])--[a-z][a-z0-9]*(?:-[a-z0-9]+)*/g, code);
}

export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => {
    return `|${cells.map((cell) => cell.replaceAll("|", "\\|")).join("|")}|`;
  };
  return [headings, headings.map(() => "---"), ...rows].map(line).join("\n");
}
