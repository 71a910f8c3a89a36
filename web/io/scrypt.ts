// scrypt (RFC 7914) with p = 1. Browsers provide only its first and last stage, PBKDF2.

/** Number of 32-bit words in a Salsa20 block. */
const WORDS = 16;

export async function scrypt(
  password: Uint8Array,
  salt: string,
  sizeBytes: number,
  { N, r }: Readonly<{ N: number; r: number; p: 1 }>,
): Promise<Uint8Array> {
  const key = await crypto.subtle.importKey('raw', new Uint8Array(password), 'PBKDF2', false, [
    'deriveBits',
  ]);
  const derive = (from: Uint8Array<ArrayBuffer>, bytes: number) =>
    crypto.subtle.deriveBits(
      { name: 'PBKDF2', hash: 'SHA-256', salt: from, iterations: 1 },
      key,
      bytes * 8,
    );
  const length = 2 * r * WORDS;
  // Typed arrays have the byte order of the machine, which is little-endian wherever browsers run.
  const block = new Int32Array(await derive(new TextEncoder().encode(salt), length * 4));
  const table = new Int32Array(N * length);
  const input = new Int32Array(length);
  for (let index = 0; index < N; index++) {
    table.set(block, index * length);
    input.set(block);
    blockMix(input, block);
  }
  for (let round = 0; round < N; round++) {
    const offset = ((block[length - WORDS] ?? 0) & (N - 1)) * length;
    for (let at = 0; at < length; at++) input[at] = (block[at] ?? 0) ^ (table[offset + at] ?? 0);
    blockMix(input, block);
  }
  return new Uint8Array(await derive(new Uint8Array(block.buffer), sizeBytes));
}

const state = new Int32Array(WORDS);

function blockMix(input: Int32Array, output: Int32Array): void {
  const count = input.length / WORDS;
  state.set(input.subarray(-WORDS));
  for (let index = 0; index < count; index++) {
    for (let at = 0; at < WORDS; at++)
      state[at] = (state[at] ?? 0) ^ (input[index * WORDS + at] ?? 0);
    salsa8();
    // The even blocks come first, followed by the odd ones.
    const offset = ((index >> 1) + (index & 1) * (count >> 1)) * WORDS;
    for (let at = 0; at < WORDS; at++) output[offset + at] = state[at] ?? 0;
  }
}

const rotated = (word: number, bits: number) => (word << bits) | (word >>> (32 - bits));

/** Applies Salsa20/8 to `state`. Local variables make it several times faster than an array. */
function salsa8(): void {
  let x0 = state[0] ?? 0;
  let x1 = state[1] ?? 0;
  let x2 = state[2] ?? 0;
  let x3 = state[3] ?? 0;
  let x4 = state[4] ?? 0;
  let x5 = state[5] ?? 0;
  let x6 = state[6] ?? 0;
  let x7 = state[7] ?? 0;
  let x8 = state[8] ?? 0;
  let x9 = state[9] ?? 0;
  let x10 = state[10] ?? 0;
  let x11 = state[11] ?? 0;
  let x12 = state[12] ?? 0;
  let x13 = state[13] ?? 0;
  let x14 = state[14] ?? 0;
  let x15 = state[15] ?? 0;
  for (let round = 0; round < 8; round += 2) {
    x4 ^= rotated((x0 + x12) | 0, 7);
    x8 ^= rotated((x4 + x0) | 0, 9);
    x12 ^= rotated((x8 + x4) | 0, 13);
    x0 ^= rotated((x12 + x8) | 0, 18);
    x9 ^= rotated((x5 + x1) | 0, 7);
    x13 ^= rotated((x9 + x5) | 0, 9);
    x1 ^= rotated((x13 + x9) | 0, 13);
    x5 ^= rotated((x1 + x13) | 0, 18);
    x14 ^= rotated((x10 + x6) | 0, 7);
    x2 ^= rotated((x14 + x10) | 0, 9);
    x6 ^= rotated((x2 + x14) | 0, 13);
    x10 ^= rotated((x6 + x2) | 0, 18);
    x3 ^= rotated((x15 + x11) | 0, 7);
    x7 ^= rotated((x3 + x15) | 0, 9);
    x11 ^= rotated((x7 + x3) | 0, 13);
    x15 ^= rotated((x11 + x7) | 0, 18);
    x1 ^= rotated((x0 + x3) | 0, 7);
    x2 ^= rotated((x1 + x0) | 0, 9);
    x3 ^= rotated((x2 + x1) | 0, 13);
    x0 ^= rotated((x3 + x2) | 0, 18);
    x6 ^= rotated((x5 + x4) | 0, 7);
    x7 ^= rotated((x6 + x5) | 0, 9);
    x4 ^= rotated((x7 + x6) | 0, 13);
    x5 ^= rotated((x4 + x7) | 0, 18);
    x11 ^= rotated((x10 + x9) | 0, 7);
    x8 ^= rotated((x11 + x10) | 0, 9);
    x9 ^= rotated((x8 + x11) | 0, 13);
    x10 ^= rotated((x9 + x8) | 0, 18);
    x12 ^= rotated((x15 + x14) | 0, 7);
    x13 ^= rotated((x12 + x15) | 0, 9);
    x14 ^= rotated((x13 + x12) | 0, 13);
    x15 ^= rotated((x14 + x13) | 0, 18);
  }
  state[0] = (state[0] ?? 0) + x0;
  state[1] = (state[1] ?? 0) + x1;
  state[2] = (state[2] ?? 0) + x2;
  state[3] = (state[3] ?? 0) + x3;
  state[4] = (state[4] ?? 0) + x4;
  state[5] = (state[5] ?? 0) + x5;
  state[6] = (state[6] ?? 0) + x6;
  state[7] = (state[7] ?? 0) + x7;
  state[8] = (state[8] ?? 0) + x8;
  state[9] = (state[9] ?? 0) + x9;
  state[10] = (state[10] ?? 0) + x10;
  state[11] = (state[11] ?? 0) + x11;
  state[12] = (state[12] ?? 0) + x12;
  state[13] = (state[13] ?? 0) + x13;
  state[14] = (state[14] ?? 0) + x14;
  state[15] = (state[15] ?? 0) + x15;
}
