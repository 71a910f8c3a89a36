import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { promptHidden } from '../../terminal/io/prompt.ts';
import {
  existingPassphraseText,
  type Passphrase,
  passphraseOf,
  passphraseOfFile,
} from '../passphrase-variants.ts';

const VARIABLE = 'SHOAL_PASSPHRASE';

/**
 * Reads the passphrase for a backup or key from the first line of `file`, from SHOAL_PASSPHRASE, or from a prompt, in
 * that order. With `isNew`, the prompt asks for confirmation, and the file must be valid text. Throws if no passphrase is available.
 */
export async function passphrase(
  file: string | undefined,
  isNew: boolean,
  of = 'the backup',
): Promise<Passphrase> {
  if (file !== undefined) {
    const { text, bytes } = await readTextFile(
      file,
      undefined,
      isNew ? undefined : existingPassphraseText,
    );
    const read = passphraseOfFile(text, bytes);
    if (read.value === '')
      throw new Error(`the first line of ${file} is empty: expected a passphrase`);
    return read;
  }
  const given = passphraseOf(process.env[VARIABLE] ?? '');
  if (given.value !== '') return given;
  if (!process.stdin.isTTY) {
    throw new Error(`a passphrase is required: use --passphrase-file FILE or set ${VARIABLE}`);
  }
  const typed = await promptHidden(`Passphrase for ${of}: `);
  if (typed === '') throw new Error('the passphrase must not be empty');
  if (isNew && (await promptHidden('Repeat the passphrase: ')) !== typed)
    throw new Error('the passphrases do not match');
  return passphraseOf(typed);
}

/** Reads the passphrase for a signing key. Like cosign, it also accepts COSIGN_PASSWORD, even if that is empty. */
export async function keyPassphrase(file: string | undefined, isNew: boolean): Promise<string> {
  const given = process.env.COSIGN_PASSWORD;
  if (file === undefined && given !== undefined) return given;
  return (await passphrase(file, isNew, 'the key')).value;
}
