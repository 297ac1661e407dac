/** Uses the client, and returns what it has observed. The result is the same in every runtime. */

module.exports = async function scenario({ QuorateClient, QuorateError }, { node, dead, key }) {
  const describe = (error) => {
    if (error instanceof QuorateError) return `${error.code} ${error.outcome}`;
    return error instanceof TypeError ? "TypeError" : `unexpected: ${String(error)}`;
  };
  const failureOf = (work) =>
    Promise.resolve()
      .then(work)
      .then(() => "no error", describe);
  const unreachable = (url) =>
    failureOf(() => new QuorateClient({ endpoints: [url] }).put(key, ""));

  const client = new QuorateClient({ endpoints: [dead, node], timeoutMs: 60_000 });
  try {
    const { revision } = await client.put(key, new Uint8Array([104, 105]));
    const events = client.watch({ key, since: revision });
    const followed = await client.follow(key);
    followed.close();
    const txn = await client.withLock(key, { ttlMs: 600_000, waitMs: 60_000 }, (lock) =>
      client.txn({
        compare: [lock.guard, { key, value: new TextEncoder().encode("hi") }],
        success: [{ put: { key, value: Buffer.from("from a buffer") } }],
      }),
    );
    let watched;
    for await (const event of events) {
      watched = event.value;
      if (event.type === "put") break;
    }
    const stop = new AbortController();
    const aborted = client.get(key, { signal: stop.signal }).catch((reason) => reason);
    stop.abort("enough");
    const reads = await Promise.all(Array.from({ length: 100 }, () => client.get(key)));
    return {
      followed: followed.value,
      succeeded: txn.succeeded,
      watched,
      aborted: await aborted,
      reads: reads.length,
      areBytes: reads[0].bytes instanceof Uint8Array,
      conflict: await failureOf(() => client.put(key, "", { ifVersion: 0 })),
      past: await failureOf(() => client.get(key, { at: new Date(1_000) })),
      refused: await unreachable(dead),
      refusedByName: await unreachable(dead.replace("127.0.0.1", "localhost")),
      notTls: await unreachable(node.replace("http:", "https:")),
      wrongArgument: await failureOf(() => client.deletePrefix(null)),
      wrongHeader: await failureOf(
        () => new QuorateClient({ endpoints: [node], headers: { "a b": "c" } }),
      ),
    };
  } finally {
    await client.close();
  }
};
