/**
 * Preload this with `node --import` to kill a process when its parent exits. The IPC channel closes
 * however the parent exits, even on kill -9.
 */
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));
process.channel?.unref();
