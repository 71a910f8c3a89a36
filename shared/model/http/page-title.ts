const MAX_TITLE_LENGTH = 60;
const ENTITIES = new Map(
  Object.entries({
    amp: '&',
    lt: '<',
    gt: '>',
    quot: '"',
    apos: "'",
    nbsp: ' ',
    ndash: '–',
    mdash: '—',
  }),
);

/** Returns the title of an HTML page as one short line without control characters, or undefined if `html` has none. */
export function pageTitle(html: string): string | undefined {
  const raw = /<title(?:\s[^>]{0,200})?>([^<]{0,2000})<\/title/i.exec(html)?.[1];
  if (raw === undefined) return undefined;
  const text = raw
    .replace(/&(#\d{1,7}|#x[\da-f]{1,6}|\w+);/gi, (all, name: string) => decode(name) ?? all)
    .replace(/[\s\p{C}]+/gu, ' ')
    .trim();
  const characters = [...text];
  return characters.length > MAX_TITLE_LENGTH
    ? `${characters.slice(0, MAX_TITLE_LENGTH - 3).join('')}...`
    : text;
}

function decode(entity: string): string | undefined {
  if (!entity.startsWith('#')) return ENTITIES.get(entity);
  const code = Number(`0${entity.slice(1)}`);
  return code <= 0x10ffff ? String.fromCodePoint(code) : undefined;
}
