import { ShoalError } from '../../../shared/errors.ts';
import { type Random, randomInt } from '../../../shared/random.ts';

const ADJECTIVES =
  'able airy amber bold brave breezy bright brisk calm candid careful cheerful clever cosy crisp curious daring deft eager early earnest easy fair famous fearless fine fond frank free fresh gentle glad golden good grand happy hardy honest hopeful humble jolly keen kind lively loyal lucky mellow merry mild modest neat nimble noble patient plain polite proud quick quiet ready sharp silent simple smart smooth solid steady sunny sure swift tender tidy vivid warm wise witty young'.split(
    ' ',
  );
/** Surnames of marine scientists and computer scientists. */
const SURNAMES =
  'agassiz allen atkins backus ballard beebe bigelow boole carson church cousteau curry darwin dijkstra earle ekman engelbart floyd forbes franklin goldberg haeckel hamilton hoare holberton hopper hubbs huffman humboldt iverson johnson kahan kay keeling kilburn knuth lamport liskov lovelace maury mccarthy mccluskey meitner milner munk nansen naur newell nygaard perlis piccard rabin ritchie sammet shannon sherman stommel tharp thomson thompson turing wilkes wirth wu zuse'.split(
    ' ',
  );

/** Generates a name of the form `adjective_surname`, like Docker. Appends a number after repeated collisions. */
export function randomName(random: Random, isTaken: (name: string) => boolean): string {
  const one = (words: readonly string[]) => words[randomInt(random, 0, words.length)] ?? '';
  for (let tries = 0; ; tries += 1) {
    const name = `${one(ADJECTIVES)}_${one(SURNAMES)}${tries < 6 ? '' : randomInt(random, 0, tries)}`;
    if (!isTaken(name)) return name;
  }
}

/**
 * Validates a container name and returns it without the leading slash. Throws ShoalError `invalid-argument` with
 * Docker's message.
 */
export function checkName(requested: string): string {
  const name = requested.replace(/^\//, '');
  if (/^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/.test(name)) return name;
  throw new ShoalError(
    'invalid-argument',
    `Invalid container name (${requested}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed`,
  );
}

export function nameTaken(name: string, holderId: string): ShoalError {
  return new ShoalError(
    'already-exists',
    `Conflict. The container name "/${name}" is already in use by container "${holderId}". You have to remove (or rename) that container to be able to reuse that name.`,
  );
}
