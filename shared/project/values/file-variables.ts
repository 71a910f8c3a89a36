import { isShoalError } from '../../errors.ts';
import { decodeText } from '../../text/decode.ts';
import { atFile, parseDotenv } from '../compose/dotenv.ts';
import type { Variables } from '../compose/interpolate.ts';

/** Returns the variables that a stored file assigns. A file that is not an env file, such as a certificate, has none. */
export function fileVariables(data: Uint8Array, variables: Variables): Variables {
  try {
    return atFile('', () => parseDotenv(decodeText(data), variables, { missing: '' }));
  } catch (error) {
    if (!isShoalError(error)) throw error;
    return {};
  }
}
