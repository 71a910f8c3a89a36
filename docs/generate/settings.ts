import { KNOWN_KEYS, OWN_FILE_KEYS } from '../../agent/settings/host-config.ts';
import { FLAGS } from '../../agent/settings/usage.ts';
import { code, fromTemplate, plainText, table } from './page.ts';
import { FILE_KEYS, FLAG_DETAILS } from './settings-keys.ts';

/** Renders the reference of shoald's flags and of the keys of its settings file. */
export function renderSettings(): string {
  checkKeys(KNOWN_KEYS);
  const flags = FLAGS.map(([name, value, help]) => {
    const { key, note } = FLAG_DETAILS[name] ?? {};
    const [suffix = '', fallback = ''] = / \(default: (.*)\)$/.exec(help) ?? [];
    return [
      code(`--${name} ${value}`.trim()),
      key === undefined ? '' : keyCell(key),
      plainText(fallback),
      [`${plainText(help.replace(suffix, ''))}.`, note].filter(Boolean).join(' '),
    ];
  });
  const keys = Object.entries(FILE_KEYS).map(([key, info]) => [
    keyCell(key),
    info.default ?? '',
    info.description,
  ]);
  return fromTemplate('settings.md.in', {
    flags: table(['Flag', 'Key in daemon.json', 'Default', 'Description'], flags),
    keys: table(['Key', 'Default', 'Description'], keys),
  });
}

/** Throws unless the documented keys are exactly the keys that shoald accepts. */
export function checkKeys(accepted: readonly string[]): void {
  const ofFlags = Object.values(FLAG_DETAILS).flatMap(({ key }) => key ?? []);
  const documented = [...ofFlags, ...Object.keys(FILE_KEYS)];
  const problems = [
    ...accepted.filter((key) => !documented.includes(key)).map((key) => `add "${key}"`),
    ...documented.filter((key) => !accepted.includes(key)).map((key) => `remove "${key}"`),
  ];
  if (problems.length > 0) {
    throw new Error(`docs/generate/settings-keys.ts is out of date: ${problems.join(', ')}`);
  }
}

function keyCell(key: string): string {
  return OWN_FILE_KEYS.includes(key) ? `${code(key)} †` : code(key);
}
