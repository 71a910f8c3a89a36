/** Splits a stream at its first zero byte. Returns the text before it and the rest of the stream. */
export async function splitOnNul(
  source: AsyncGenerator<Uint8Array, void, void>,
): Promise<{ head: string; rest: AsyncIterable<Uint8Array> }> {
  let held = new Uint8Array();
  for (;;) {
    const { done, value } = await source.next();
    if (done) throw new TypeError('cannot parse output of the shoal-files helper: unexpected EOF');
    held = held.length === 0 ? Uint8Array.from(value) : Buffer.concat([held, value]);
    const zero = held.indexOf(0);
    if (zero < 0) continue;
    const rest = (async function* () {
      try {
        yield held.subarray(zero + 1);
        yield* source;
      } finally {
        await source.return();
      }
    })();
    return { head: new TextDecoder().decode(held.subarray(0, zero)), rest };
  }
}
