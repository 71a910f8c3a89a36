import type { Channel } from '../../../../shared/async/channel.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { BuildError } from '../../../builder/errors.ts';
import type { DiskMonitor } from '../../../containers/disk/monitor.ts';
import type { ImageProgress } from '../../../image/types.ts';
import type { Reply } from '../../http/http.ts';
import { progressBar } from '../json/progress-bar.ts';

/** Maximum number of lines queued for a slow reader. Further progress lines are dropped, but results never are. */
export const QUEUED_LINES = 512;

/** `aux` carries machine-readable data, which the CLI does not print. */
export type ProgressLine = ImageProgress | Readonly<{ aux: object }>;
export type ProgressLines = Channel<ProgressLine>;

export async function* progressLines(lines: AsyncIterable<ProgressLine>): AsyncGenerator<string> {
  for await (const each of lines) {
    if ('aux' in each) {
      yield line({ progressDetail: {}, aux: each.aux });
      continue;
    }
    const { id, status, current, total } = each;
    yield line({
      status,
      ...(current !== undefined && {
        progressDetail: { current, ...(total !== undefined && { total }) },
        progress: progressBar(current, total ?? 0),
      }),
      ...(id !== undefined && { id }),
    });
  }
}

export const line = (value: unknown) => `${JSON.stringify(value)}\r\n`;

/** Yields `lines`. An error that occurs after the response has started is sent as the last line of the response. */
async function* withLastError(
  lines: AsyncIterable<string>,
  disk: DiskMonitor | undefined,
): AsyncGenerator<string> {
  try {
    yield* lines;
  } catch (error) {
    yield line(errorLine(error, disk));
  }
}

/**
 * Returns the error line. For a failed build command it includes the exit code, which the docker CLI then exits with.
 */
function errorLine(error: unknown, disk: DiskMonitor | undefined): object {
  const { exitCode: code, command } = error instanceof BuildError ? error : {};
  const isCommand = code !== undefined && command !== undefined;
  const message = isCommand
    ? `The command '${command}' returned a non-zero code: ${code}`
    : (disk?.explain(messageOf(error)) ?? messageOf(error));
  return { errorDetail: { ...(isCommand && { code }), message }, error: message };
}

/**
 * Returns a streaming reply of JSON progress lines. Pass `disk` for operations that write to the state disk, so that
 * their error messages name that disk.
 */
export function progress(lines: AsyncIterable<string>, disk?: DiskMonitor): Reply {
  return {
    kind: 'stream',
    status: 200,
    contentType: 'application/json',
    chunks: withLastError(lines, disk),
  };
}
