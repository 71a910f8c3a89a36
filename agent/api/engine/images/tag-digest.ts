import { NODE_TAG_DIGEST_PATH, type TagQuery } from '../../../../shared/docker/tag-digest.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { struct, text } from '../../../../shared/json/codec.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import { bodyOf } from '../../../../shared/volumes/node-report.ts';
import type { Images } from '../../../image/types.ts';
import { HttpError, json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { registryAuth } from './registry-auth.ts';

const queryBody = struct<TagQuery>({
  Tag: ['Tag', text],
  Digest: ['Digest', text],
  RegistryAuth: ['RegistryAuth', text],
});

/** Returns the route with which the leader checks for newer images. It pulls nothing. The digest is empty for a tag that was built or loaded here. */
export function nodeTagDigestRoutes(images: Pick<Images, 'named' | 'newerDigest'>): Route[] {
  return [
    [
      `POST ${NODE_TAG_DIGEST_PATH}`,
      async (call) => {
        // The managers' client sends no content type.
        const body = await bodyOf({ status: 200, chunks: call.body() });
        const { Tag, Digest, RegistryAuth } = queryBody.decode(parseJson(body), '');
        if ((await images.named(Tag))?.isPulled === false) return json({ Digest: '' });
        const newer = await images
          .newerDigest(Tag, Digest, registryAuth(RegistryAuth), call.signal)
          .catch((error: unknown) => {
            // The status 404 would mean that this node lacks the route.
            throw new HttpError(503, messageOf(error));
          });
        return json({ Digest: newer ?? Digest });
      },
    ],
  ];
}
