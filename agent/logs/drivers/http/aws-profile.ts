/** The settings of one section in AWS's file `credentials` or `config`. */
export function awsProfile(text: string, section: string): ReadonlyMap<string, string> {
  const settings = new Map<string, string>();
  let isInside = false;
  for (const raw of text.split('\n')) {
    const line = raw.replace(/(^|\s)[#;].*/, '').trim();
    const at = line.indexOf('=');
    if (line.startsWith('[')) isInside = line.slice(1, -1).trim() === section;
    else if (isInside && at > 0) {
      settings.set(line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim());
    }
  }
  return settings;
}
