/** Preload under which the sync of every folder fails with the code `TEST_SYNC_ERROR`. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { constants } from "node:os";

const code = process.env["TEST_SYNC_ERROR"] ?? "";
const error = Object.assign(new Error(code), { code, errno: -constants.errno[code] });
const isFolder = (file: number) => fs.fstatSync(file).isDirectory();
const { fsync } = fs;
const { open } = fs.promises;

Object.assign(fs, {
  fsync: (file: number, done: fs.NoParamCallback) => {
    if (isFolder(file)) done(error);
    else fsync(file, done);
  },
});
fs.promises.open = async (...args) => {
  const handle = await open(...args);
  if (isFolder(handle.fd)) handle.sync = () => Promise.reject(error);
  return handle;
};
syncBuiltinESMExports();
