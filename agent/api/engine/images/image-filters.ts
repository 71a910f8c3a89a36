import { familiarRepository, parseReference } from '../../../../shared/docker/reference.ts';
import { linearRegExp } from '../../../../shared/text/io/linear-regexp.ts';
import type { Image } from '../../../image/types.ts';
import { HttpError } from '../../http/http.ts';
import { booleanIn, type Filters, labelsMatch, valuesIn } from '../query/filters.ts';
import { nanoseconds, parseTime } from '../query/times.ts';

export const IMAGE_FILTERS = [
  'dangling',
  'label',
  'label!',
  'reference',
  'before',
  'since',
  'until',
];

/**
 * Applies the filters of `docker images --filter`. With a `reference` filter, each image keeps only its matching names.
 * `find` resolves the images named in `before` and `since`.
 */
export async function filterImages(
  images: readonly Image[],
  filters: Filters,
  nowMs: number,
  find: (nameOrId: string) => Promise<Image>,
): Promise<readonly Image[]> {
  const dangling = booleanIn(filters, 'dangling');
  const createdOf = (name: string) =>
    Promise.all(
      valuesIn(filters, name).map(async (value) => nanoseconds((await find(value)).createdAt)),
    );
  const untils = valuesIn(filters, 'until').map((value) => {
    const ms = parseTime('until', value, nowMs);
    return ms === undefined ? undefined : BigInt(Math.round(ms)) * 1_000_000n;
  });
  const before = [...(await createdOf('before')), ...untils.filter((at) => at !== undefined)];
  const since = await createdOf('since');
  const refused = valuesIn(filters, 'label!').map((label) => new Map([['label', [label]]]));
  const patterns = valuesIn(filters, 'reference').map(referencePattern);
  return images.flatMap((image) => {
    const { tags, repoDigests, createdAt } = image;
    const { labels } = image.config;
    const created = nanoseconds(createdAt);
    const fits =
      // An image pulled by digest has no tag, but its repo digest still counts as a name.
      (dangling !== true || tags.length === 0) &&
      (dangling !== false || tags.length + repoDigests.length > 0) &&
      labelsMatch(filters, labels) &&
      !refused.some((one) => labelsMatch(one, labels)) &&
      before.every((limit) => created < limit) &&
      since.every((limit) => created > limit);
    if (!fits) return [];
    if (patterns.length === 0) return [image];
    const named = (name: string) => patterns.some((matches) => matches(name));
    const left = { ...image, tags: tags.filter(named), repoDigests: repoDigests.filter(named) };
    return left.tags.length + left.repoDigests.length > 0 ? [left] : [];
  });
}

/**
 * Compiles a pattern in the syntax of Go's path.Match. The result tests both `name:tag` and the bare name. Throws
 * HttpError 400.
 */
export function referencePattern(pattern: string): (name: string) => boolean {
  const expression = linearRegExp(`^${sourceOf(pattern)}$`);
  return (name) =>
    expression.test(name) || expression.test(familiarRepository(parseReference(name)));
}

/**
 * Translates a glob to a regular expression. `*` and `?` do not match a slash, `[a-c]` and `[^a-c]` are character
 * classes, and a backslash escapes the next character.
 */
function sourceOf(pattern: string): string {
  const bad = () =>
    new HttpError(400, `invalid filter 'reference=[${pattern}]': syntax error in pattern`);
  const characters = [...pattern];
  const next = () => {
    let character = characters.shift();
    if (character === '\\') character = characters.shift();
    if (character === undefined) throw bad();
    return `\\x{${character.codePointAt(0)?.toString(16)}}`;
  };
  let source = '';
  while (characters.length > 0) {
    const [character] = characters;
    if (character === '*' || character === '?') {
      characters.shift();
      source += character === '*' ? '[^/]*' : '[^/]';
    } else if (character === '[') {
      characters.shift();
      const negated = characters[0] === '^';
      if (negated) characters.shift();
      let set = '';
      do {
        if (characters[0] === ']' || characters[0] === '-') throw bad();
        const from = next();
        const isRange = characters[0] === '-';
        if (isRange) characters.shift();
        const to = isRange ? next() : from;
        // A reversed range, such as `[c-a]`, matches nothing.
        if (pointOf(from) <= pointOf(to)) set += `${from}-${to}`;
      } while (characters[0] !== ']');
      characters.shift();
      // RE2 has no syntax for an empty class.
      if (set === '') source += negated ? '[\\s\\S]' : '[^\\s\\S]';
      else source += `[${negated ? '^' : ''}${set}]`;
    } else source += next();
  }
  return source;
}

function pointOf(escaped: string): number {
  return Number.parseInt(escaped.slice(3, -1), 16);
}
