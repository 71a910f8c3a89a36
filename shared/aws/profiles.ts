/** The settings of one profile, by lowercase name. */
export type AwsProfile = ReadonlyMap<string, string>;

const SECTION = /^\[([^\]]*)\]/;
const SETTING = /^(?:export\s+)?(\w+)\s*[=:]\s*(.*)$/;
const QUOTED = /^(["'])(.*)\1$/;

/**
 * Parses an AWS `credentials` or `config` file into its profiles, in file order. `[profile work]` and `[work]` name the
 * same profile. Settings before the first section belong to the profile with the empty name.
 */
export function awsProfiles(text: string): ReadonlyMap<string, AwsProfile> {
  const profiles = new Map<string, Map<string, string>>();
  const profileNamed = (name: string): Map<string, string> => {
    const profile = profiles.get(name) ?? new Map<string, string>();
    profiles.set(name, profile);
    return profile;
  };
  let current: Map<string, string> | undefined;
  for (const line of text.split('\n').map((raw) => raw.trim())) {
    if (line.startsWith('[')) {
      const name = SECTION.exec(line)?.[1]
        ?.trim()
        .replace(/^profile\s+/, '');
      // The settings below a malformed header must not be added to the previous profile.
      current = name === undefined ? new Map() : profileNamed(unquoted(name));
      continue;
    }
    const [, name, value = ''] = SETTING.exec(line) ?? [];
    if (name === undefined) continue;
    current ??= profileNamed('');
    current.set(name.toLowerCase(), unquoted(value.replace(/\s[#;].*/, '').trim()));
  }
  return profiles;
}

function unquoted(text: string): string {
  return QUOTED.exec(text)?.[2] ?? text;
}
