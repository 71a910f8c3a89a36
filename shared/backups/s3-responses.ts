import { ShoalError } from '../errors.ts';
import type { StoredFile } from './names.ts';

export type S3Response = Readonly<{ status: number; text: string }>;
export type S3Query = Readonly<Record<string, string>>;

/** Maximum number of pages to read from an S3 object listing. A page has up to 1,000 keys. */
const MAX_PAGES = 100;
const ENTITIES: Readonly<Record<string, string>> = {
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
  amp: '&',
};

/**
 * Returns the distinct objects whose keys start with `prefix`, from the pages of ListObjectsV2. Throws ShoalError `unavailable`
 * if the listing loops or does not end.
 */
export async function listObjects(
  prefix: string,
  fetchPage: (query: S3Query) => Promise<string>,
): Promise<StoredFile[]> {
  const objects = new Map<string, StoredFile>();
  const requested = new Set<string>();
  let position: S3Query = {};
  while (requested.size < MAX_PAGES && !requested.has(JSON.stringify(position))) {
    requested.add(JSON.stringify(position));
    const xml = await fetchPage({ 'list-type': '2', prefix, ...position });
    const page = xml.split('</Contents>').flatMap(objectsOf);
    for (const object of page) if (object.name.startsWith(prefix)) objects.set(object.name, object);
    const token = elementsOf(xml, 'NextContinuationToken')[0]?.trim() ?? '';
    const truncated = elementsOf(xml, 'IsTruncated')[0]?.trim().toLowerCase();
    if (truncated === 'false' || (token === '' && truncated !== 'true'))
      return [...objects.values()];
    const lastKey = page.at(-1)?.name;
    if (token !== '') position = { 'continuation-token': token };
    else if (lastKey !== undefined) position = { 'start-after': lastKey };
  }
  throw new ShoalError(
    'unavailable',
    `the S3 store's listing repeats a page or has more than ${MAX_PAGES} pages`,
  );
}

function objectsOf(entry: string): StoredFile[] {
  const size = elementsOf(entry, 'Size')[0]?.trim() ?? '';
  const bytes = /^\d+$/.test(size) ? Number(size) : undefined;
  return elementsOf(entry, 'Key').map((name) => ({ name, bytes }));
}

/** Returns the code and message of an error response, or the empty string. */
export function errorText({ text }: S3Response): string {
  return ['Code', 'Message']
    .map((name) => elementsOf(text, name)[0])
    .filter(Boolean)
    .join(': ');
}

/** Reports whether a request failed because of a retention lock. Stores have no common error code for this. */
export function isLocked(response: S3Response): boolean {
  return (
    [400, 403, 409].includes(response.status) &&
    /object ?(is )?lock|\bWORM\b|retention|legal ?hold|immutable/i.test(errorText(response))
  );
}

/** Returns the text of each element with this name. */
export function elementsOf(xml: string, name: string): string[] {
  const found = xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'));
  return [...found].map(([, text = '']) => unescaped(text));
}

function unescaped(text: string): string {
  return text.replace(
    /&(?:#(x[0-9a-fA-F]+|\d+)|(lt|gt|quot|apos|amp));/g,
    (entity, digits, name) => {
      if (digits === undefined) return ENTITIES[name] ?? entity;
      const code = Number(`0${digits}`);
      return code <= 0x10ffff ? String.fromCodePoint(code) : entity;
    },
  );
}

/** Reports whether the store has refused an upload for lack of space. S3 has no such error, so each store has its own. */
export function isFull(response: S3Response): boolean {
  return (
    response.status === 507 || /QuotaExceeded|StorageFull|cap exceeded/i.test(errorText(response))
  );
}
