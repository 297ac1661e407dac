/** Runs one instance of the service until Ctrl-C: `npm start alice`. */
import { ReportService } from "./service.ts";

const endpoints = (process.env["QUORATE_ENDPOINTS"] ?? "http://127.0.0.1:4001").split(",");
const name = process.argv[2] ?? `process ${process.pid}`;
const service = new ReportService({ endpoints, name, intervalMs: 1_000 });
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void service.stop());
await service.finished;
