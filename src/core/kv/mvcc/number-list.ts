/** An append-only list of numbers. Unlike an array, it can grow beyond about 2^27 elements. */

const BLOCK = 4_096;

export class NumberList {
  length = 0;
  /** All blocks except the last are full. */
  private blocks: number[][] = [];
  /** The position of the first number in the first block. */
  private offset = 0;

  get last(): number | undefined {
    return this.length === 0 ? undefined : this.get(this.length - 1);
  }

  get(at: number): number | undefined {
    const position = this.offset + at;
    return this.blocks[Math.floor(position / BLOCK)]?.[position % BLOCK];
  }

  push(value: number): void {
    if ((this.offset + this.length) % BLOCK === 0) this.blocks.push([value]);
    else this.blocks.at(-1)?.push(value);
    this.length += 1;
  }

  /** The numbers from `start` on. The lists share their blocks, so only the new one may grow. */
  slice(start: number): NumberList {
    const rest = new NumberList();
    rest.blocks = this.blocks.slice(Math.floor((this.offset + start) / BLOCK));
    rest.offset = (this.offset + start) % BLOCK;
    rest.length = this.length - start;
    return rest;
  }
}
