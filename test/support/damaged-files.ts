/** Returns contents that a failing disk or a careless edit can leave in place of a JSON file. */
export function damagedVersions(json: string): string[] {
  const withWrongTypes = JSON.stringify(JSON.parse(json), (_key, value: unknown) =>
    typeof value === 'string' ? 7 : value,
  );
  return [
    '',
    json.slice(0, json.length / 2),
    '\0'.repeat(json.length),
    'null',
    '"text"',
    '{}',
    withWrongTypes,
  ];
}
