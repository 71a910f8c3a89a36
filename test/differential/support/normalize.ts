/** Replaces the ids, times and addresses that an engine chooses with placeholders. Everything else is left as it is. */

/** In order: a longer form comes before the forms that it contains. */
const TEXT_RULES: readonly (readonly [RegExp, string])[] = [
  [/(?!0001)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)/g, '<time>'],
  [/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g, '<certificate>'],
  [/SWM(TKN|KEY)-1-[\w+/-]+/g, '<token>'],
  [/\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/g, '<uuid>'],
  [/\b[0-9a-f]{64}\b/g, '<id>'],
  [/\b[0-9a-z]{25}\b/g, '<swarm-id>'],
  [/\b[0-9a-f]{12}\b/g, '<short-id>'],
  // Scenarios that request an address use 02:00:00:*, 10.128.0.0/9, 192.0.2.0/24 or fd00::/16, which are compared.
  [/\b(?!02:00:00|00:00:00)[0-9a-f]{2}(:[0-9a-f]{2}){5}\b/g, '<mac>'],
  [/\b(10\.(\d\d?|1[01]\d|12[0-7])|172\.(1[6-9]|2\d|3[01])|192\.168)\.\d+\.\d+\b/g, '<ip>'],
  [/\b(fe80|fd(?!00)[0-9a-f]{2}):[0-9a-f:]+/g, '<ipv6>'],
];

/** Numeric fields that hold an id or a time. Zero means "none" and is compared. */
const NUMBER_FIELDS: Readonly<Record<string, string>> = {
  Pid: '<pid>',
  PID: '<pid>',
  Index: '<index>',
  Created: '<time>',
  time: '<time>',
  timeNano: '<time>',
};
const PORT_FIELDS = new Set(['HostPort', 'PublicPort', 'PublishedPort']);
/** Engines choose ports from here upward. Scenarios request lower ones. */
const FIRST_DYNAMIC_PORT = 30_000;

/** `ownNames` maps the strings that belong to one test host, such as its directory, to their placeholders. */
export function normalize(value: unknown, ownNames: ReadonlyMap<string, string>): unknown {
  const text = (raw: string): string => {
    let result = raw;
    for (const [name, placeholder] of ownNames) result = result.replaceAll(name, placeholder);
    for (const [pattern, placeholder] of TEXT_RULES) result = result.replace(pattern, placeholder);
    return result;
  };
  const visit = (each: unknown, field: string): unknown => {
    if (PORT_FIELDS.has(field) && Number(each) >= FIRST_DYNAMIC_PORT)
      return `<${typeof each} port>`;
    if (typeof each === 'string') return text(each);
    if (typeof each === 'number' || typeof each === 'bigint') {
      return each > 0 && Object.hasOwn(NUMBER_FIELDS, field) ? NUMBER_FIELDS[field] : each;
    }
    if (Array.isArray(each)) return each.map((item) => visit(item, ''));
    if (typeof each !== 'object' || each === null) return each;
    const entries = Object.entries(each).map(
      ([key, item]) => [text(key), visit(item, key)] as const,
    );
    // Several ids as keys become one placeholder. Their values are kept as a list.
    const groups = Map.groupBy(entries, ([key]) => key);
    return Object.fromEntries(
      [...groups].map(([key, group]) => [
        key,
        group.length === 1 ? group[0]?.[1] : group.map(([, item]) => item),
      ]),
    );
  };
  return visit(value, '');
}
