import type { Timestamp } from '../../../../shared/gen/buildkit/common.ts';
import type { StoredLog } from './stored-log.ts';

const TRACE_DIGITS = 32;
const SPAN_DIGITS = 16;
const INTERNAL = 1;
const [OK, FAILED] = ['Ok', 'Error'];

/** Encodes the steps of a build as trace spans, one JSON object per line, for `docker buildx history trace`. */
export function traceOf(
  build: Readonly<{ name: string; createdMs: number; completedMs: number }>,
  steps: StoredLog['steps'],
  digest: (bytes: Uint8Array) => string,
): Buffer {
  const idOf = (text: string, digits: number) =>
    digest(Buffer.from(text)).slice('sha256:'.length).slice(0, digits);
  const trace = idOf(`trace ${build.name}`, TRACE_DIGITS);
  const context = (span: string) => ({ TraceID: trace, SpanID: span, TraceFlags: '01' });
  const root = idOf(`build ${build.name}`, SPAN_DIGITS);
  const none = { TraceID: '0'.repeat(TRACE_DIGITS), SpanID: '0'.repeat(SPAN_DIGITS) };
  const spans = [...steps.values()].flatMap(({ digest: id, name, started, completed, error }) => {
    if (started === undefined || completed === undefined) return [];
    return {
      Name: name,
      SpanContext: context(idOf(`${build.name} ${id}`, SPAN_DIGITS)),
      Parent: context(root),
      StartTime: isoTime(started),
      EndTime: isoTime(completed),
      Status: { Code: error === '' ? OK : FAILED, Description: error },
    };
  });
  const whole = {
    Name: 'build',
    SpanContext: context(root),
    Parent: none,
    StartTime: new Date(build.createdMs).toISOString(),
    EndTime: new Date(build.completedMs).toISOString(),
    Status: { Code: OK, Description: '' },
    ChildSpanCount: spans.length,
  };
  const lines = [whole, ...spans].map((span) => JSON.stringify({ ...span, SpanKind: INTERNAL }));
  return Buffer.from(`${lines.join('\n')}\n`);
}

function isoTime({ seconds, nanos }: Timestamp): string {
  return new Date(seconds * 1_000 + nanos / 1e6).toISOString();
}
