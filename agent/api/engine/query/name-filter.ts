import { matchingAny } from '../../../../shared/text/pattern.ts';
import { HttpError } from '../../http/http.ts';
import { type Filters, valuesIn } from './filters.ts';

/**
 * Returns the items that pass the `name` filter. As in Docker, each value is a regular expression in Go's syntax, and an
 * invalid one matches nothing. Throws HttpError 400 if the expressions are too expensive.
 */
export function filterByName<T>(
  items: readonly T[],
  filters: Filters,
  namesOf: (item: T) => readonly string[],
): T[] {
  if (!filters.has('name')) return [...items];
  const names = items.flatMap(namesOf);
  const values = valuesIn(filters, 'name');
  // Most values are plain names, which do not need the regular expression engine.
  const literals = values.filter(isLiteral);
  const found = new Set(names.filter((name) => literals.some((part) => name.includes(part))));
  const expressions = values.filter((value) => !isLiteral(value));
  const results = matchingAny(expressions, names);
  if (results === undefined) {
    throw new HttpError(
      400,
      "invalid filter 'name': matching takes too long: use a simpler expression",
    );
  }
  for (const name of results) found.add(name);
  return items.filter((item) => namesOf(item).some((name) => found.has(name)));
}

const isLiteral = (value: string): boolean => /^[\w/-]*$/.test(value);
