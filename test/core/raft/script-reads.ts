/** The requests for a read index in a script. Each step may be delayed or repeated. */
import { ForwardedReads } from "../../../src/core/driver/forwarded-reads.ts";
import { must } from "../../../src/lib/assert.ts";
import type { ScriptContext, ScriptNode } from "./script-node.ts";

export class ScriptReads {
  private readonly world: ScriptContext;
  private readonly calls = new Map();

  constructor(world: ScriptContext) {
    this.world = world;
  }

  /** The read arrives at `sender`, and its request leaves. */
  ask(sender: ScriptNode, name: string): void {
    this.world.oracle.sawReadArrive(name);
    drive(sender, (reads) => {
      const request = reads.request(false);
      this.calls.set(name, { sender, request, response: null });
      this.world.print(`${sender.id} asks for ${name} term=${request.confirmation?.term ?? "-"}`);
    });
  }

  /** The request arrives at `receiver`. */
  grant(receiver: ScriptNode, name: string): void {
    const call = must(this.calls.get(name), "no such request");
    drive(receiver, (reads) => {
      const index = reads.confirm(call.sender.id, call.request);
      if (index === null) return this.world.print(`${receiver.id} does not grant ${name}`);
      this.world.oracle.sawReadIndex(name, index);
      reads.onGranted(call.sender.id, index);
      call.response = { term: receiver.raft.core.term, index };
      this.world.print(`${receiver.id} grants ${name} at ${index}`);
    });
  }

  /** The response arrives at the sender. */
  respond(name: string): void {
    const { sender, response } = must(this.calls.get(name), "no such request");
    const { term, index } = must(response, "the request was not granted");
    drive(sender, (reads) => reads.onResponse(term, index));
  }
}

function drive(node: ScriptNode, action: (reads: ForwardedReads) => void): void {
  node.act((raft) => {
    const runtime = { now: () => node.now };
    const enqueue = (input) => raft.step(input, node.now);
    action(new ForwardedReads({ raft, runtime, enqueue, wake: () => {}, isRetired: () => false }));
  });
}
