import { FrameReader } from '../../../shared/docker/stream-frames.ts';
import { messageOf } from '../../../shared/errors.ts';
import { logExcerpt, SEARCHED_LINES } from '../../../shared/model/replica/log-excerpt.ts';
import { logRemedy } from '../../../shared/project/wait/remedies.ts';
import type { FailedTask } from '../../../shared/project/wait/service-state.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';

const LAST_LINES = 20;
const LAST_OUTPUT_TIMEOUT_MS = 10_000;

/** Returns the last log lines of a task under a heading and the remedy that they suggest, or the reason why they are not available. With `sinceMs`, the time of a request, earlier lines are omitted. */
export async function lastOutput(
  engine: Engine,
  { id, hasTty }: FailedTask,
  sinceMs?: number,
): Promise<string[]> {
  const since = sinceMs === undefined ? '' : `&since=${(sinceMs / 1000).toFixed(3)}`;
  const chunks: Uint8Array[] = [];
  try {
    const response = await engine.stream(
      `/tasks/${id}/logs?stdout=1&stderr=1&tail=${SEARCHED_LINES}${since}`,
    );
    const late = () => response.destroy(new Error('its node did not respond'));
    response.setTimeout(LAST_OUTPUT_TIMEOUT_MS, late);
    const frames = new FrameReader();
    for await (const chunk of response) {
      const bytes = chunk as Uint8Array;
      chunks.push(...(hasTty ? [bytes] : frames.push(bytes).map(({ data }) => data)));
    }
  } catch (error) {
    return [`Cannot read the log of task ${id}: ${messageOf(error)}`];
  }
  const text = Buffer.concat(chunks).toString().trimEnd();
  if (text === '') return [];
  const excerpt = logExcerpt(text.split('\n'), LAST_LINES);
  const lines = excerpt.map(
    (line) => `  ${printable(line.replace(/\r$/, '').replaceAll('\t', '    '))}`,
  );
  const heading = sinceMs === undefined ? 'Last log lines:' : 'Log lines since the request:';
  return [heading, ...lines, ...[logRemedy(excerpt.join('\n')) ?? []].flat()];
}
