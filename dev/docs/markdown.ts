/** Helpers that write Markdown. */

export function code(text: string): string {
  return `\`${text}\``;
}

/** Formats flags and URLs as code, and escapes what Markdown or HTML would interpret. */
export function prose(text: string): string {
  const special = /(?<![\w-])--[a-z][a-z0-9]*(?:-[a-z0-9]+)*|\b\w+:\/\/\S*[^\s.,]|[\\<*]/g;
  return text.replace(special, (found) => (found.length === 1 ? `\\${found}` : code(found)));
}

export function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => {
    return `|${cells.map((cell) => cell.replaceAll("|", "\\|")).join("|")}|`;
  };
  return [headings, headings.map(() => "---"), ...rows].map(line).join("\n");
}
