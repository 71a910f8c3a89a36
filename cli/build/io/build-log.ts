import { stripVTControlCharacters } from 'node:util';
import { humanSize } from '../../../shared/docker/size.ts';
import { printable } from '../../../shared/text/text.ts';
import { printNote, showStatus } from '../../output/io/output.ts';

/** Receives the output of a build. */
export interface BuildLog {
  write(text: string): void;
  /** Called after the contexts are uploaded. */
  uploaded(bytes: number): void;
}

export const FULL_LOG: BuildLog = {
  write: printNote,
  uploaded: (bytes) => printNote(uploadText(bytes, 'the build context')),
};

export function uploadText(bytes: number, subject: string): string {
  return bytes === 0
    ? `Nothing to upload for ${subject}\n`
    : `Uploaded ${humanSize(bytes)} for ${subject}\n`;
}

/** The start of a longer log is dropped. */
const MAX_CHARACTERS = 16 << 20;
const TICK_MS = 1_000;
/** Without a terminal, a long build prints its step at this interval. */
const TICKS_PER_LINE = 30;
/** The lines of Docker's classic output that name a step, and that warn about the Dockerfile. */
const STEP = /^Step \d+\/\d+ : /;
const WARNING = /^\[Warning\] /;

/** Runs a build, and prints one line for it. Prints the whole output only if the build fails. */
export async function withBriefLog<T>(
  subject: string,
  build: (log: BuildLog) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const startMs = performance.now();
  const seconds = () => (performance.now() - startMs) / 1000;
  let [output, step, upload, ticks] = ['', '', '', 0];
  const progress = () => printable(`Building ${subject} (${seconds().toFixed(0)} s)${step}`);
  const timer = setInterval(() => {
    if (process.stderr.isTTY) showStatus(progress());
    else if (++ticks % TICKS_PER_LINE === 0) printNote(`${progress()}\n`);
  }, TICK_MS);
  const write = (text: string) => {
    output += text;
    if (output.length > 2 * MAX_CHARACTERS) output = output.slice(-MAX_CHARACTERS);
    if (STEP.test(text)) step = `: ${text.trim()}`;
    if (WARNING.test(text)) printNote(`${printable(`${subject}: ${text.trim()}`)}\n`);
  };
  const uploaded = (bytes: number) => {
    upload = bytes === 0 ? '' : `, uploading ${humanSize(bytes)}`;
  };
  try {
    const result = await build({ write, uploaded });
    printNote(`Built ${printable(subject)} in ${seconds().toFixed(1)} s${upload}\n`);
    return result;
  } catch (error) {
    const log = stripVTControlCharacters(output);
    if (!signal?.aborted) printNote(`The build of ${printable(subject)} has failed:\n${log}`);
    throw error;
  } finally {
    clearInterval(timer);
  }
}
