import type { Conversion } from '../types.ts';
import { decodeAs, guessedText } from './guessed-text.ts';

/**
 * Without a profile name, the releases up to 0.7.0 used the first profile with keys of a credentials file that has several
 * profiles and no keys in `[default]`. The backup schedule gets the name of that profile.
 */
export const S3_PROFILE: Conversion<'cluster'> = {
  table: 'cluster',
  convert(cluster, stored) {
    const { spec } = cluster;
    const schedule = spec?.backupSchedule;
    if (!spec || !schedule?.credentialsSecret || schedule.credentialsProfile !== '') return cluster;
    const secret = Iterator.from(stored.all('secret')).find(
      (one) => one.spec?.name === schedule.credentialsSecret,
    );
    const credentialsProfile = secret?.spec && impliedProfile(textOf(secret.spec.data));
    if (!credentialsProfile) return cluster;
    return { ...cluster, spec: { ...spec, backupSchedule: { ...schedule, credentialsProfile } } };
  },
};

function impliedProfile(text: string): string | undefined {
  const profiles = profilesOf(text);
  const usable = [...profiles]
    .filter(
      ([, settings]) => settings.get('aws_access_key_id') && settings.get('aws_secret_access_key'),
    )
    .map(([name]) => name);
  return profiles.size > 1 && !usable.includes('default') ? usable[0] : undefined;
}

function textOf(data: Uint8Array): string {
  const marked = data[0] === 0xff ? 'utf-16le' : data[0] === 0xfe ? 'utf-16be' : 'utf-8';
  return guessedText(data) ?? decodeAs(marked, data) ?? '';
}

/** Parses an AWS credentials file as 0.7.0 did. Settings before the first section have the empty profile name. */
function profilesOf(text: string): Map<string, Map<string, string>> {
  const profiles = new Map<string, Map<string, string>>();
  const named = (name: string): Map<string, string> => {
    const profile = profiles.get(name) ?? new Map<string, string>();
    profiles.set(name, profile);
    return profile;
  };
  let current: Map<string, string> | undefined;
  for (const line of text.split(/[\r\n]/).map((raw) => raw.trim())) {
    if (line.startsWith('[')) {
      const name = /^\[([^\]]*)\]/
        .exec(line)?.[1]
        ?.trim()
        .replace(/^profile\s+/, '');
      current = name === undefined ? new Map() : named(unquoted(name));
      continue;
    }
    const [, name, value = ''] = /^(?:export\s+)?(\w+)\s*[=:]\s*(.*)$/.exec(line) ?? [];
    if (name === undefined) continue;
    current ??= named('');
    current.set(name.toLowerCase(), unquoted(value.replace(/\s[#;].*/, '').trim()));
  }
  return profiles;
}

function unquoted(text: string): string {
  return /^(["'])(.*)\1$/.exec(text)?.[2] ?? text;
}
