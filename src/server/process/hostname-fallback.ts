/** Import this before pino, which reads the host name when it loads. A sandbox can refuse that. */
import os from "node:os";
import { unlessRefused } from "../../lib/system.nodejs.ts";

if (unlessRefused(os.hostname) === null) os.hostname = () => "unknown";
