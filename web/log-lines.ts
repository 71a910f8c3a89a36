import { plainText } from './ansi.ts';

export type LogLine = Readonly<{
  /** An RFC 3339 time in UTC with nine decimals, so that the order of the strings is the order of the times. */
  at: string;
  /** Empty for a standalone container. */
  taskId: string;
  /** The task's name without its stack, such as `web.1.k3x9`. Empty for a standalone container. */
  label: string;
  /** The name of the task's node, if it is known. */
  node: string;
  isError: boolean;
  /** The text, which can contain escape sequences. */
  text: string;
}>;

/** The object whose log is shown. */
export type LogSource = Readonly<{
  kind: 'stack' | 'service' | 'task' | 'container';
  name: string;
}>;

/** Empty fields select everything. The times are in RFC 3339 format. */
export type LogFilter = Readonly<{ text: string; since: string; until: string; taskId: string }>;

export const MAX_SHOWN_LINES = 1_000;

/** Returns the label of a task's lines. `place` is the slot, or the node of a global service's task. */
export function taskLabel(source: LogSource, service: string, place: string, id: string): string {
  const prefix = `${source.name}_`;
  const name = service.startsWith(prefix) ? service.slice(prefix.length) : service;
  const parts = [source.kind === 'stack' ? name : '', place, id.slice(0, 4)];
  return parts.filter((part) => part !== '').join('.');
}

export function byTime(a: LogLine, b: LogLine): number {
  return Number(a.at > b.at) - Number(a.at < b.at);
}

/** Formats a line for a downloaded file. */
export function fileLine({ at, label, node, text }: LogLine): string {
  const origin = [label, node].filter((part) => part !== '').join('@');
  return `${at} ${origin === '' ? '' : `${origin} | `}${plainText(text)}\n`;
}

/** Holds the newest lines of a series of responses whose time ranges overlap. */
export class LogWindow {
  lines: readonly LogLine[] = [];
  /** Whether older lines were dropped. */
  isTruncated = false;
  readonly #tasksInResponse = new Set<string>();

  /** Starts a response. From the time of its first line of a task, it replaces the earlier responses for that task. */
  beginResponse(): void {
    this.#tasksInResponse.clear();
  }

  add(lines: readonly LogLine[]): void {
    let kept = this.lines;
    for (const { taskId, at } of lines) {
      if (this.#tasksInResponse.has(taskId)) continue;
      this.#tasksInResponse.add(taskId);
      kept = kept.filter((line) => line.taskId !== taskId || line.at < at);
    }
    const all = [...kept, ...lines].sort(byTime);
    this.isTruncated ||= all.length > MAX_SHOWN_LINES;
    this.lines = all.slice(-MAX_SHOWN_LINES);
  }
}
