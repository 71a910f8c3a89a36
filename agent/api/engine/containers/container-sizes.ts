import type { Container, Runtime } from '../../../containers/runtime/types.ts';

/**
 * Returns the size of a container's writable layer and its total size including the image, in bytes. This scans the
 * whole layer, so call it only if the client requested sizes.
 */
export async function containerSizes(
  runtime: Pick<Runtime, 'writtenBytes'>,
  { config }: Pick<Container, 'config'>,
  imageBytes = 0,
): Promise<{ SizeRw: number; SizeRootFs: number }> {
  const writtenBytes = await runtime.writtenBytes(config.id).catch(() => 0); // The container was removed in the meantime.
  return { SizeRw: writtenBytes, SizeRootFs: imageBytes + writtenBytes };
}
