/**
 * Yields the chunks of `source`, and calls `onBroken` if reading from `source` fails. `onBroken` is not called for
 * errors that the consumer throws into this generator.
 */
export async function* watchedFor(
  source: AsyncIterable<Uint8Array>,
  onBroken: (error: unknown) => void,
): AsyncGenerator<Uint8Array, void, void> {
  const iterator = source[Symbol.asyncIterator]();
  const next = () =>
    iterator.next().catch((error: unknown) => {
      onBroken(error);
      throw error;
    });
  try {
    for (let each = await next(); !each.done; each = await next()) yield each.value;
  } finally {
    await iterator.return?.();
  }
}
