/** The keys of a pull, arranged as the files and folders that they should become. */
import { isFolderName, segmentsOf } from "./names.ts";

/** A file, a folder, or a key whose name other keys need for a folder. */
export interface KeyNode {
  /** The value of the key with this name. */
  bytes: Uint8Array | null;
  /** Whether this name is a key with a trailing slash. */
  hasFolderKey: boolean;
  /** Null instead of empty, as most nodes are files. */
  children: Map<string, KeyNode> | null;
}

export function isFolderNode({ hasFolderKey, children }: KeyNode): boolean {
  return hasFolderKey || children !== null;
}

/** All names must be free of the problems of `problemOfName`. */
export class KeyTree {
  readonly root: KeyNode = emptyNode();
  #fileCount = 0;

  get hasFiles(): boolean {
    return this.#fileCount > 0;
  }

  /** Returns the value of a key that is a file, or null. */
  get(name: string): Uint8Array | null {
    let node: KeyNode | undefined = this.root;
    for (const segment of segmentsOf(name)) node = node?.children?.get(segment);
    return node?.bytes ?? null;
  }

  /** Sets a key, or deletes it with null. */
  set(name: string, bytes: Uint8Array | null): void {
    const path: (readonly [parent: KeyNode, segment: string])[] = [];
    let node = this.root;
    for (const segment of segmentsOf(name)) {
      path.push([node, segment]);
      node.children ??= new Map();
      const child = node.children.get(segment) ?? emptyNode();
      node.children.set(segment, child);
      node = child;
    }
    if (isFolderName(name)) {
      node.hasFolderKey = bytes !== null;
    } else {
      this.#fileCount += Number(bytes !== null) - Number(node.bytes !== null);
      node.bytes = bytes;
    }
    for (const [parent, segment] of path.reverse()) {
      if (node.bytes !== null || isFolderNode(node)) return;
      parent.children?.delete(segment);
      if (parent.children?.size === 0) parent.children = null;
      node = parent;
    }
  }
}

function emptyNode(): KeyNode {
  return { bytes: null, hasFolderKey: false, children: null };
}
