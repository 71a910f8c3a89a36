import { Readable } from 'node:stream';
import type { Clock } from '../../../../shared/clock.ts';
import type { FileTool, ToolRun } from '../../../host/file-tool/io/file-tool.ts';
import { failIfStalled } from '../stalled.ts';
import { type CopySpace, SETTLE_MS } from './volume-copies.ts';

export type LocalPassDeps = Readonly<{ tool: FileTool; space(): CopySpace; clock: Clock }>;

export type LocalPass = Readonly<{
  /** The directory to copy, or the directory that contains `subpath`. */
  source: string;
  subpath?: string;
  /** The staging directory, whose subdirectory `volume/_data` receives the files. */
  stage: string;
  openIndex(signal: AbortSignal): Readable;
  /** A final pass fails if a file changes while it is read. */
  isFinal: boolean;
  /** A temporary copy is not synced to disk. */
  isTemporary: boolean;
}>;

/** Makes a staged copy equal to a directory of the same host. Returns the finished run of the sending process. */
export async function runLocalPass(
  { tool, space, clock }: LocalPassDeps,
  { source, subpath, stage, openIndex, isFinal, isTemporary }: LocalPass,
  cancelled: AbortSignal,
): Promise<ToolRun> {
  cancelled.throwIfAborted();
  const done = new AbortController();
  const signal = AbortSignal.any([cancelled, done.signal]);
  const { keptBytes, keptInodes } = space();
  const send = ['sync-send', source, isFinal ? 'final' : 'live', `${SETTLE_MS}`];
  const receive = ['sync-receive', stage, `${keptBytes}`, `${keptInodes}`];
  if (subpath) send.push(subpath);
  if (isTemporary) receive.push('temporary');
  const index = openIndex(signal);
  try {
    const sender = tool.start(send, signal, index);
    const receiver = tool.start(receive, signal, Readable.from(sender.output));
    for await (const _progress of failIfStalled(clock, receiver.output, signal));
    return sender;
  } finally {
    done.abort();
    index.destroy();
  }
}
