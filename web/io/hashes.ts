// Computes the versions of secrets as the CLI does, so that a later deployment of the same files changes nothing.

import type { Hashes } from '../../shared/project/edit/prepare-edit.ts';
import { encodeArchive } from '../../shared/shipped/archive.ts';
import {
  CONTENT_VERSION_BYTES,
  contentSalt,
  FORMAT,
  KEY_BYTES,
  SCRYPT_COST,
  shippedSalt,
  VERSION_BYTES,
} from '../../shared/shipped/format.ts';
import { scrypt } from './scrypt.ts';

const hexOf = (bytes: Uint8Array) =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

/** Returns hash functions that remember their results, because the editor plans again after every change of the text. */
export function browserHashes(): Hashes {
  const known = new Map<string, Promise<Uint8Array>>();
  const digestOf = async (data: Uint8Array) =>
    hexOf(new Uint8Array(await crypto.subtle.digest('SHA-256', new Uint8Array(data))));
  const derive = async (password: Uint8Array, salt: string, sizeBytes: number) => {
    const key = `${await digestOf(password)} ${salt}`;
    const result = known.get(key) ?? scrypt(password, salt, sizeBytes, SCRYPT_COST);
    known.set(key, result);
    return result;
  };
  return {
    contentVersion: async (name, template, data) =>
      hexOf(await derive(data, contentSalt(name, template), CONTENT_VERSION_BYTES)),
    // The dashboard packs only empty directories, which always fit into their secret.
    pack: async (entries, salt) => {
      const archive = encodeArchive(entries);
      const digest = new TextEncoder().encode(await digestOf(archive));
      const derived = await derive(digest, shippedSalt(salt), KEY_BYTES + VERSION_BYTES);
      const gzip = new Blob([archive]).stream().pipeThrough(new CompressionStream('gzip'));
      const compressed = new Uint8Array(await new Response(gzip).arrayBuffer());
      return {
        version: hexOf(derived.subarray(KEY_BYTES)),
        value: Uint8Array.of(FORMAT.inline, ...compressed),
      };
    },
  };
}
