// Masks the credentials in the options of volume and log drivers.

type Options = Readonly<Record<string, string>>;

export const MASK = '********';

/** A CIFS password escapes a comma by doubling it. */
const MOUNT_OPTION = /(^|[^\w])(user|username|pass(?:word|wd)?2?|secret|token)=((?:,,|[^,])*)/gi;
const URL_LOGIN = /\/\/[^\s/]*@/g;
const CREDENTIAL_KEY =
  /(pass(word|wd|phrase)?2?|secret|token|credentials?|(access|account|api|private|secret)[-_.]?key)$/i;
/** A diff has already replaced the value of a variable with such words. */
const PLACEHOLDER = /^['"]?\((old |new )?value( of \w+)?\)['"]?$/;

/** Masks the user names and passwords in mount options and URLs, or in a message that contains them. */
export function withoutCredentials(text: string): string {
  return text
    .replace(MOUNT_OPTION, (_, before, name, value) => `${before}${name}=${masked(value)}`)
    .replace(URL_LOGIN, `//${MASK}@`);
}

/** Masks the options that are named like a credential, and the credentials inside the other values. */
export function maskedOptions(options: Options): Record<string, string> {
  return Object.fromEntries(
    Object.entries(options).map(([name, value]) => [
      name,
      CREDENTIAL_KEY.test(name) ? masked(value) : withoutCredentials(value),
    ]),
  );
}

function masked(value: string): string {
  return PLACEHOLDER.test(value) ? value : MASK;
}
