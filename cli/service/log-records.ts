import { FrameReader } from '../../shared/docker/stream-frames.ts';

/** A line of a task's log, or with stream 3 an error of the daemon. `source` identifies the task and its stream. */
export type LogRecord = Readonly<{ stream: number; source: string; at: string; data: Uint8Array }>;

type Frame = Readonly<{ stream: number; data: Uint8Array }>;

const RAW_STREAM = 'application/vnd.docker.raw-stream';
const [NEWLINE, SPACE] = [0x0a, 0x20];
const decoder = new TextDecoder();

/** Splits the logs of a service, requested with `timestamps` and `details`, into records. */
export class LogRecordReader {
  /** Undefined for a service with a TTY, whose log is plain text. */
  readonly #frames: FrameReader | undefined;
  #rest = new Uint8Array(0);

  constructor(contentType: string | undefined) {
    this.#frames = contentType === RAW_STREAM ? undefined : new FrameReader();
  }

  push(chunk: Uint8Array): LogRecord[] {
    return (this.#frames?.push(chunk) ?? this.#lines(chunk)).map(recordOf);
  }

  /** Returns the last line of a plain log if it has no line break. */
  end(): LogRecord[] {
    return this.#rest.length === 0 ? [] : [recordOf({ stream: 1, data: this.#rest })];
  }

  #lines(chunk: Uint8Array): Frame[] {
    let bytes = Buffer.concat([this.#rest, chunk]);
    const lines: Frame[] = [];
    for (let end = bytes.indexOf(NEWLINE); end >= 0; end = bytes.indexOf(NEWLINE)) {
      const data = bytes.subarray(0, end + 1);
      // Every line of a task begins with its time.
      lines.push({ stream: /^\d/.test(decoder.decode(data.subarray(0, 1))) ? 1 : 3, data });
      bytes = bytes.subarray(end + 1);
    }
    this.#rest = bytes;
    return lines;
  }
}

function recordOf({ stream, data }: Frame): LogRecord {
  if (stream === 3) return { stream, source: '', at: '', data };
  const end = data.indexOf(SPACE, data.indexOf(SPACE) + 1) + 1;
  const [at = '', details] = decoder.decode(data.subarray(0, end)).split(' ');
  return { stream, source: `${stream} ${details}`, at, data: data.subarray(end) };
}
