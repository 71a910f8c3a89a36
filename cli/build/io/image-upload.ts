import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import {
  CONFIG_FILE,
  type ContentListJson,
  LOAD_PATH,
  MISSING_PATH,
  type ServiceImageJson,
  type ServiceImageQuery,
} from '../../../shared/docker/api/service-images.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { addEntry, tarOf } from '../../files/io/tar-entry.ts';
import { printNote } from '../../output/io/output.ts';
import { uploadText } from './build-log.ts';
import type { SavedImage } from './saved-image.ts';
import { UploadMeter } from './upload-meter.ts';

/** Uploads the configuration of an image and the layers that the daemon lacks. Returns the image's reference. */
export async function uploadImage(
  engine: Engine,
  name: ServiceImageQuery,
  image: SavedImage,
): Promise<string> {
  const wanted = { Layers: [...image.layers.keys()] };
  const findMissing = async () => (await engine.post<ContentListJson>(MISSING_PATH, wanted)).Layers;
  const missing = await findMissing();
  try {
    return await uploadLayers(engine, name, image, missing);
  } catch (error) {
    if (!(error instanceof EngineError) || error.status !== 400) throw error;
    // The daemon can collect the image that had the other layers during the upload.
    const missingNow = await findMissing();
    if (missingNow.every((diffId) => missing.includes(diffId))) throw error;
    return uploadLayers(engine, name, image, missingNow);
  }
}

async function uploadLayers(
  engine: Engine,
  name: ServiceImageQuery,
  { config, layers }: SavedImage,
  missing: readonly string[],
): Promise<string> {
  const repository = name.repo;
  const tar = tarOf(async (archive) => {
    archive.entry({ name: CONFIG_FILE }, config);
    for (const [diffId, path] of layers) {
      if (missing.includes(diffId)) await addEntry(archive, diffId, path, await stat(path));
    }
  });
  const subject = `${missing.length} of ${layers.size} layers of ${repository}`;
  const meter = new UploadMeter(subject);
  const path = `${LOAD_PATH}?${new URLSearchParams(name)}`;
  const response = await engine.upload(path, Readable.from(meter.compressed(tar)));
  if (missing.length > 0) printNote(uploadText(meter.sentBytes, subject));
  else printNote(`No layers to upload for ${repository}\n`);
  return (JSON.parse(response) as ServiceImageJson).Reference;
}
