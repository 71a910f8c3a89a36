import type { LogLine } from '../runtime/types.ts';
import type { LogMessage } from './line-parts.ts';

/** Encodes a log line as a packet, or as several packets if it does not fit in one. */
export type Encoder = (line: LogMessage) => readonly Uint8Array[];

export const STDERR = 2;
/** Returns the syslog severity of a line, which is "error" for stderr and "info" for stdout. */
export const severityOf = ({ stream }: LogLine): number => (stream === STDERR ? 3 : 6);

const decoder = new TextDecoder();
const encoder = new TextEncoder();
export const decodeUtf8 = (bytes: Uint8Array): string => decoder.decode(bytes);
export const bytesOf = (text: string): Uint8Array => encoder.encode(text);
