import { closeSync, createReadStream, openSync, readSync } from 'node:fs';
import { messageOf } from '../../errors.ts';
import { decodeText } from '../../text/decode.ts';
import { isOsvRecord, type OsvRecord } from '../osv.ts';
import { zipFiles } from './zip-files.ts';

/** Maximum size of one JSON text. Node's maximum string length is twice this. */
const MAX_TEXT_BYTES = 256 << 20;

/**
 * Yields the records of an OSV file. It can be a zip with one record per file, JSON lines, a single record, or a JSON
 * array.
 */
export async function* osvRecords(path: string): AsyncGenerator<OsvRecord, void, void> {
  let count = 0;
  for await (const record of isZip(path) ? zipRecords(path) : textRecords(path)) {
    // Without this check, scanning with the wrong file would report no vulnerabilities.
    if (!isOsvRecord(record))
      throw new Error(`${path} contains an entry that is not an OSV record`);
    count += 1;
    yield record;
  }
  if (count === 0) throw new Error(`${path} contains no OSV records`);
}

function isZip(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const start = Buffer.alloc(2);
    readSync(file, start, 0, 2, 0);
    return start.toString('latin1') === 'PK';
  } finally {
    closeSync(file);
  }
}

async function* zipRecords(path: string): AsyncGenerator<unknown> {
  for await (const { name, content } of zipFiles(path)) {
    if (name.endsWith('.json')) yield parsed(content, `${path}, ${name}`);
  }
}

async function* textRecords(path: string): AsyncGenerator<unknown> {
  let number = 0;
  for await (const line of lines(path)) {
    number += 1;
    if (line.trim() === '') continue;
    const isFirst = number === 1;
    let value: unknown;
    try {
      value = JSON.parse(line);
    } catch (error) {
      if (!isFirst)
        throw new Error(`${path}, line ${number}: ${messageOf(error)}`, { cause: error });
      // The first line is not valid JSON by itself, so parse the file as one multi-line document.
      yield* recordsIn(parsed(await wholeFile(path), path));
      return;
    }
    yield* recordsIn(value);
  }
}

/** Extracts the records from an array, from an OSV API response, or from a single record. */
function recordsIn(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value;
  const { vulns } = (value ?? {}) as { vulns?: unknown };
  return Array.isArray(vulns) ? vulns : [value];
}

function parsed(bytes: Uint8Array, where: string): unknown {
  const text = decodeText(bytes, where);
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new Error(`${where} is not JSON: ${messageOf(error)}`, { cause: error });
  }
}

async function wholeFile(path: string): Promise<Buffer> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of createReadStream(path) as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > MAX_TEXT_BYTES) throw tooLong(path);
    parts.push(part);
  }
  return Buffer.concat(parts);
}

async function* lines(path: string): AsyncGenerator<string> {
  let held: Buffer[] = [];
  let bytes = 0;
  for await (const part of createReadStream(path) as AsyncIterable<Buffer>) {
    let start = 0;
    for (let end = part.indexOf(10); end >= 0; end = part.indexOf(10, start)) {
      yield Buffer.concat([...held, part.subarray(start, end)]).toString();
      held = [];
      bytes = 0;
      start = end + 1;
    }
    held.push(part.subarray(start));
    bytes += part.length - start;
    if (bytes > MAX_TEXT_BYTES) throw tooLong(path);
  }
  yield Buffer.concat(held).toString();
}

function tooLong(path: string): Error {
  return new Error(
    `${path} is too large to parse as one JSON document: use JSON lines, or the zip that OSV publishes`,
  );
}
