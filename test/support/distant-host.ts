/** Imitates a name with several addresses on loopback, whose TCP handshakes are slow or lost. */
import dns from "node:dns";
import { isIP } from "node:net";
import { onTestFinished, vi } from "vitest";

export const DISTANT_NAME = "distant.test";
/** Longer than Node.js waits for one address. */
export const SLOW_MS = 600;

const UV_ECANCELED = -125;

/**
 * Maps each address to the delay of its handshake, or to Infinity if it never ends. This changes
 * the whole process until the test ends. Returns the handles of all attempts.
 */
export function imitateDistantHost(delays: Readonly<Record<string, number>>): { fd: number }[] {
  const addresses = Object.keys(delays).map((address) => ({ address, family: isIP(address) }));
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((_name, _options, done) => {
    process.nextTick(done, null, addresses);
  });
  const { prototype } = process.binding("tcp_wrap").TCP;
  const { connect } = prototype;
  const handles: { fd: number }[] = [];
  prototype.connect = function (request, address: string, port: number) {
    handles.push(this);
    const { oncomplete } = request;
    request.oncomplete = (status: number, ...rest: unknown[]) => {
      const finish = () => oncomplete.call(request, this.fd >= 0 ? status : UV_ECANCELED, ...rest);
      if (delays[address] !== Infinity) setTimeout(finish, delays[address]);
    };
    return connect.call(this, request, address, port);
  };
  onTestFinished(() => {
    lookup.mockRestore();
    prototype.connect = connect;
  });
  return handles;
}
