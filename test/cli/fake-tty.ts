/** Preload with `node --import` to make standard output look like a terminal. */
process.stdout.isTTY = true;
