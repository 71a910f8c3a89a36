// The thread that applies patterns to log files. Each job is short, so that searches take turns and can be cancelled.
import { readSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { parentPort } from 'node:worker_threads';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import type { Grep } from '../query.ts';
import { type Scan, type ScanResult, scanBlock } from './block-scanner.ts';
import { compileMatcher, type Matcher } from './matcher.ts';
import type { GrepJob, GrepReply } from './scanner.ts';

const JOB_MS = 30;
/** The thread lowers its priority after this much work, so that small searches are quick on a busy node too. */
const FULL_PRIORITY_MS = 200;
const NICENESS = 10;
const MAX_MATCHERS = 16;

const buffer = Buffer.allocUnsafe(256 << 10);
const matchers = new Map<string, Matcher>();
let busyMs = 0;

function matcherOf(grep: Grep): Matcher {
  const key = JSON.stringify(grep);
  const known = matchers.get(key);
  if (known !== undefined) return known;
  if (matchers.size >= MAX_MATCHERS) matchers.clear();
  const matcher = compileMatcher(grep);
  matchers.set(key, matcher);
  return matcher;
}

/** Reads blocks until one has a match, or until the time of the job is over. */
function search(fd: number, scan: Scan, matcher: Matcher): ScanResult {
  const deadlineMs = performance.now() + JOB_MS;
  for (let rest = scan; ; ) {
    const length = readSync(fd, buffer, 0, Math.min(buffer.length, rest.to - rest.from), rest.from);
    const result = scanBlock(buffer.subarray(0, length), length < buffer.length, rest, matcher);
    if (result.isDone || result.lines.length > 0 || performance.now() > deadlineMs) return result;
    rest = result.rest;
  }
}

function run({ grep, file }: GrepJob): GrepReply {
  const startMs = performance.now();
  try {
    // On Linux, the priority belongs to the calling thread. It also lowers the priority of its disk reads.
    if (busyMs > FULL_PRIORITY_MS && getPriority() < NICENESS) setPriority(NICENESS);
    const matcher = matcherOf(grep);
    return file === undefined ? {} : { result: search(file.fd, file.scan, matcher) };
  } catch (error) {
    return { error: messageOf(error), isInvalid: isShoalError(error, 'invalid-argument') };
  } finally {
    busyMs += performance.now() - startMs;
  }
}

parentPort?.on('message', (job: GrepJob) => parentPort?.postMessage(run(job)));
