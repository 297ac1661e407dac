/** Records the state that all modules of a process share, and compares two records. */

// An `import` of node:http would load the `fetch` of Node.js.
const builtin = process.getBuiltinModule.bind(process);
const MODULES = ["buffer", "crypto", "dns", "events", "http", "https", "net", "stream", "tls"];
/** Even reading the descriptor of one of these can load `fetch`, which sets its dispatcher. */
const LOADS_FETCH =
  /^(Headers|Request|Response|FormData|WebSocket|EventSource|(Message|Close|Error)Event)$/;
/** These warn when they are read. */
const WEB_STORAGE = /^(local|session)Storage$/;

/** Lists of values by name. The values are compared by identity. */
export type GlobalState = Map<string, readonly unknown[]>;

export function globalState({ hasFetched }: { readonly hasFetched: boolean }): GlobalState {
  const state = new Map<string, readonly unknown[]>(Object.entries(settings()));
  const addProperties = (name: string, owner: unknown, keys = Reflect.ownKeys(Object(owner))) => {
    if (Object(owner) !== owner) return;
    state.set(name, [owner, Object.getPrototypeOf(owner), Object.isExtensible(owner)]);
    for (const key of keys) {
      const descriptor = Object.getOwnPropertyDescriptor(owner, key);
      state.set(`${name}.${String(key)}`, Object.values(descriptor ?? {}));
    }
  };
  const keys = Reflect.ownKeys(globalThis).filter((key) => {
    return !WEB_STORAGE.test(String(key)) && (hasFetched || !LOADS_FETCH.test(String(key)));
  });
  // Reading a lazy global replaces its getter, so the values are read before the descriptors.
  for (const key of keys) {
    const value = globalThis[key];
    if (value === globalThis || typeof key === "symbol") continue;
    addProperties(key, value);
    addProperties(`${key}.prototype`, value?.prototype);
  }
  addProperties("globalThis", globalThis, keys);
  addProperties("process.env", process.env);
  addProperties("TypedArray.prototype", Object.getPrototypeOf(Uint8Array.prototype));
  addProperties("AsyncGenerator.prototype", Object.getPrototypeOf(async function* () {}).prototype);
  for (const name of MODULES) {
    addProperties(`node:${name}`, builtin(name));
    const exported = Object.entries(Object.getOwnPropertyDescriptors(builtin(name)));
    for (const [key, { value }] of exported) {
      addProperties(`node:${name}.${key}.prototype`, value?.prototype);
    }
  }
  for (const event of process.eventNames()) {
    state.set(`listeners of ${String(event)}`, process.rawListeners(event));
  }
  return state;
}

/** The state that only getters and functions reveal. */
function settings(): Record<string, readonly unknown[]> {
  const [dns, net] = [builtin("node:dns"), builtin("node:net")];
  const agents = [builtin("node:http").globalAgent, builtin("node:https").globalAgent];
  return {
    "global agents": agents.flatMap((agent) => [agent, JSON.stringify(agent)]),
    "DNS defaults": [dns.getDefaultResultOrder(), ...dns.getServers()],
    "socket defaults": [
      net.getDefaultAutoSelectFamily(),
      net.getDefaultAutoSelectFamilyAttemptTimeout(),
    ],
    "stream defaults": [builtin("node:stream").getDefaultHighWaterMark(false)],
    "listener limit": [builtin("node:events").defaultMaxListeners],
    "working directory": [process.cwd()],
    "exit behavior": [process.exitCode, process.hasUncaughtExceptionCaptureCallback()],
    "open handles": process.getActiveResourcesInfo().sort(),
  };
}

/** The names of everything that was added, removed or replaced. */
export function changesBetween(before: GlobalState, after: GlobalState): string[] {
  return [...new Set([...before.keys(), ...after.keys()])].filter((name) => {
    const [old, current] = [before.get(name), after.get(name)];
    return old?.length !== current?.length || old.some((each, at) => !Object.is(each, current[at]));
  });
}
