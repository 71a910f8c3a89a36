/** Executes the production decisions in small steps, so that any other event can happen between two of them. */
import type { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import { holdersOf } from '../../../shared/replication/record.ts';
import type { Action, Proposal, Situation } from '../../../shared/replication/types.ts';
import type { FenceCall } from './drbd.ts';
import type { Host } from './host.ts';
import type { Call, Committed, Managers } from './managers.ts';
import type { Protocol } from './protocol.ts';

type Progress = {
  rest: { -readonly [K in keyof Action]: Action[K] };
  record: Replication;
  call?: Call | undefined;
  blockedBy?: FenceCall;
};

/** One run of shoald. A restart replaces the object. */
export class Agent {
  #record: Replication | undefined;
  #claimed = false;
  #progress: Progress | undefined;
  readonly #answers = new Map<FenceCall, { call: Call; exitCode: number }>();
  readonly #host: Host;
  readonly #managers: Managers;
  readonly #protocol: Protocol;
  readonly #trace: (line: string) => void;

  constructor(host: Host, managers: Managers, protocol: Protocol, trace: (line: string) => void) {
    this.#host = host;
    this.#managers = managers;
    this.#protocol = protocol;
    this.#trace = trace;
  }

  assign({ record, claim }: Committed): void {
    if (record.epoch < (this.#record?.epoch ?? 0)) return;
    if (this.#record === undefined && !holdersOf(record).includes(this.#host.id)) return;
    this.#record = record;
    this.#claimed = claim?.nodeId === this.#host.id && claim.state === 'published';
  }

  /** Gives up on the proposals in flight, which the managers can still commit. */
  timeOut(): void {
    if (this.#progress?.call) this.#progress = undefined;
    this.#answers.clear();
  }

  step(): void {
    const progress = this.#progress;
    if (progress === undefined) this.#decide();
    else if (!this.#advance(progress)) this.#progress = undefined;
  }

  /** Starts or stops the task. */
  runTask(): void {
    const situation = this.#situation();
    if (situation === undefined) return;
    if (this.#protocol.isUsable(situation)) this.#host.writing = true;
    else if (!situation.claimed && !situation.observed.resource?.suspended)
      this.#host.writing = false;
  }

  stepHandler(fenceCall: FenceCall): void {
    const situation = this.#situation();
    const asked = this.#answers.get(fenceCall);
    if (situation === undefined || (asked && !asked.call.reply)) return;
    if (asked) {
      this.#answers.delete(fenceCall);
      if (this.#isAccepted(asked.call)) this.#exit(fenceCall, asked.exitCode);
      return;
    }
    const { ask, exitCode } = this.#protocol.answerFence(situation);
    if (exitCode === undefined) return;
    if (ask) this.#answers.set(fenceCall, { call: this.#send(ask, situation.record), exitCode });
    else this.#exit(fenceCall, exitCode);
  }

  #exit(fenceCall: FenceCall, exitCode: number): void {
    this.#trace(`${this.#host.id} handler exits with ${exitCode}`);
    this.#host.drbd?.handlerExited(fenceCall, exitCode);
  }

  #situation(): Situation | undefined {
    const record = this.#record;
    return (
      record && {
        nodeId: this.#host.id,
        record,
        claimed: this.#claimed,
        observed: this.#host.observe(),
      }
    );
  }

  #decide(): void {
    const situation = this.#situation();
    if (situation === undefined) return;
    const action = this.#protocol.decide(situation);
    if (action.ask ?? action.command)
      this.#progress = { rest: { ...action }, record: situation.record };
  }

  /** Returns whether the action continues. */
  #advance(progress: Progress): boolean {
    const { rest, call, blockedBy } = progress;
    if (blockedBy) return this.#host.drbd?.calls.includes(blockedBy) ?? false;
    if (call) {
      if (call.reply === undefined) return true;
      progress.call = undefined;
      progress.record = call.reply.record;
      return this.#isAccepted(call) && (rest.command ?? rest.report) !== undefined;
    }
    if (rest.command && !rest.ask) {
      this.#trace(`${this.#host.id} runs ${rest.command}`);
      const { state, hasForgottenCopies } = this.#managers;
      const isListed = !hasForgottenCopies && state.record.copies.includes(this.#host.id);
      if (rest.command === 'delete' && isListed) {
        throw new Error(`${this.#host.id} deletes a copy that is in use`);
      }
      const result = this.#host.run(rest.command, progress.record);
      delete rest.command;
      if (typeof result !== 'boolean') progress.blockedBy = result;
      return result !== false && (result !== true || rest.report !== undefined);
    }
    const kind = rest.ask ?? rest.report;
    if (kind === undefined) return false;
    delete rest[rest.ask ? 'ask' : 'report'];
    progress.call = this.#send(kind, progress.record);
    return true;
  }

  #send(kind: Proposal, { epoch }: Replication): Call {
    const call = { kind, nodeId: this.#host.id, epoch, deviceBytes: this.#host.drbd?.sizeBytes };
    this.#managers.inFlight.push(call);
    return call;
  }

  #isAccepted({ reply }: Call): boolean {
    if (reply && reply.record.epoch > (this.#record?.epoch ?? 0)) this.#record = reply.record;
    return reply?.accepted ?? false;
  }
}
