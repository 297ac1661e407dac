/** Allocates rows of a fixed size in pages of typed arrays. rows.ts defines their fields. */
import { AssertionError } from "../../../lib/assert.ts";

/** The number of a row. A freed number is used again. */
export type Row = number;
/** No row has this number. */
export const NO_ROW: Row = 0;

/** A row has 64 bytes, the size of a cache line. */
const ROW_WORDS = 16;
/** A page has 1 MiB, the size from which freed memory returns to the operating system. */
const PAGE_BITS = 14;
export const PAGE_ROWS = 1 << PAGE_BITS;
/** The first page starts with 4 KiB, and doubles, so that a small store stays small. */
const FIRST_PAGE_ROWS = 64;

/** The first word of a row is its kind. A free row is all zeros, except for NEXT_FREE. */
export const KIND = 0;
const FREE = 0;
const NEXT_FREE = 1;

/** The position of a row's first word in its page. */
export function wordOf(row: Row): number {
  return (row & (PAGE_ROWS - 1)) * ROW_WORDS;
}

export class Page {
  words: Int32Array;
  /** The same memory as `words`. */
  floats: Float64Array;
  usedRows = 0;
  /** The head of the list of freed rows. If it is empty, the first `usedRows` rows are in use. */
  firstFree = NO_ROW;

  constructor(rows: number) {
    this.words = new Int32Array(rows * ROW_WORDS);
    this.floats = new Float64Array(this.words.buffer);
  }

  grow(): void {
    const before = this.words;
    this.words = new Int32Array(2 * before.length);
    this.floats = new Float64Array(this.words.buffer);
    this.words.set(before);
  }
}

/**
 * New rows go to the lowest page with room, so that high pages become empty and are dropped. Until
 * the first `free`, rows are numbered consecutively from 1.
 */
export class RowPages {
  /** The number of rows in use. */
  count = 0;
  private readonly pages: (Page | undefined)[];
  /** All pages before this one are full. */
  private firstOpen = 0;
  /** The last dropped page. It saves an allocation when the count varies around a page's end. */
  private spare: Page | null = null;

  constructor() {
    const first = new Page(FIRST_PAGE_ROWS);
    first.usedRows = 1; // This reserves NO_ROW.
    this.pages = [first];
  }

  /** All rows have lower numbers. */
  get end(): Row {
    return this.pages.length * PAGE_ROWS;
  }

  isInUse(row: Row): boolean {
    return (this.pages[row >>> PAGE_BITS]?.words[wordOf(row) + KIND] ?? FREE) !== FREE;
  }

  /** The page of a row. Every access passes here, and asserts that the row was not freed. */
  of(row: Row): Page {
    const page = this.pages[row >>> PAGE_BITS];
    if (page !== undefined && page.words[wordOf(row) + KIND] !== FREE) return page;
    throw new AssertionError("the row was freed");
  }

  /** Returns a row of zeros, with a kind that must not be 0. */
  allocate(kind: number): Row {
    while (this.pages[this.firstOpen]?.usedRows === PAGE_ROWS) this.firstOpen++;
    const page = (this.pages[this.firstOpen] ??= this.newPage());
    const isReused = page.firstFree !== NO_ROW;
    const row = isReused ? page.firstFree : this.firstOpen * PAGE_ROWS + page.usedRows;
    const at = wordOf(row);
    if (at === page.words.length) page.grow();
    page.firstFree = page.words[at + NEXT_FREE] ?? NO_ROW;
    page.words[at + NEXT_FREE] = 0;
    page.words[at + KIND] = kind;
    page.usedRows++;
    this.count++;
    return row;
  }

  free(row: Row): void {
    const page = this.of(row);
    const at = wordOf(row);
    for (let word = 0; word < ROW_WORDS; word++) page.words[at + word] = 0;
    page.words[at + NEXT_FREE] = page.firstFree;
    page.firstFree = row;
    this.count--;
    this.firstOpen = Math.min(this.firstOpen, row >>> PAGE_BITS);
    if (--page.usedRows > 0) return;
    this.spare = page;
    this.pages[row >>> PAGE_BITS] = undefined;
    while (this.pages.at(-1) === undefined) this.pages.pop();
  }

  private newPage(): Page {
    const page = this.spare ?? new Page(PAGE_ROWS);
    if (page === this.spare) page.words.fill(0);
    page.firstFree = NO_ROW;
    this.spare = null;
    return page;
  }
}
