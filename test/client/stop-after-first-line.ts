/** Loaded into a process (`node --import`) to pause it right after its first line of output. */
const { log } = console;
console.log = (...parts) => {
  console.log = log;
  log(...parts);
  process.kill(process.pid, "SIGSTOP");
};
