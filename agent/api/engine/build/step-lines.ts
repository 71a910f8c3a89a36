import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { BuildEvent, Vertex } from '../../../builder/types.ts';

/** One JSON object in the response stream of `POST /build`. */
export type BuildLine = Readonly<{
  stream?: string;
  aux?: object;
  status?: string;
  id?: string;
  progressDetail?: object;
}>;

export type StepLine = Readonly<{ line: BuildLine; isOutput: boolean }>;

type DisplayedStep = {
  vertex: Vertex;
  isHeaderTold: boolean;
  isRunTold: boolean;
  /** Output that is buffered until the step is displayed. */
  held: string[];
  heldCharacters: number;
};

/** Maximum buffered output per step. Further output is dropped. */
const MAX_BUFFERED_CHARACTERS = 1024 * 1024;
const CLIPPED =
  '[output clipped: the buffer limit was reached while another step was being displayed]\n';
const RED = '\u001b[91m';
const PLAIN = '\u001b[0m';

/**
 * Formats build progress like Docker's classic builder, for clients that parse ids from the text. Steps are displayed
 * in order even if they run concurrently, so the output of a later step is buffered until the earlier steps complete.
 */
export class StepLines {
  readonly #steps = new Map<number, DisplayedStep>();
  readonly #numbers = new Map<string, number>();
  readonly #decoders = new Map<string, InstanceType<typeof TextDecoder>>();
  readonly #warnings: string[] = [];
  #currentStep = 1;
  #allCached = true;

  on(event: BuildEvent): readonly StepLine[] {
    switch (event.kind) {
      case 'vertex':
        return this.#change(event.vertex);
      case 'log': {
        const shown = this.#steps.get(this.#numbers.get(event.vertex) ?? 0);
        const text = this.#decode(event);
        if (shown === undefined || text === '') return [];
        return this.#print(shown, event.stream === 'stderr' ? `${RED}${text}${PLAIN}` : text);
      }
      case 'transfer': {
        const { id, name, current, total } = event;
        // Skip export progress, which the classic builder never displayed.
        if (id === name) return [];
        // Clients draw progress bars only for layers.
        if (!id.startsWith('sha256:')) return [];
        const progressDetail = total > 0 ? { current, total } : {};
        return [{ line: { status: name, progressDetail, id: shortId(id) }, isOutput: true }];
      }
      case 'warning':
        this.#warnings.push(event.message);
        return [];
      default:
        return event satisfies never;
    }
  }

  /** Returns the final lines of a successful build. */
  end(imageId: string, names: readonly string[]): readonly StepLine[] {
    return [
      { line: { aux: { ID: imageId } }, isOutput: false },
      ...this.#warnings.map((warning) => streamLine(`[Warning] ${warning}\n`)),
      streamLine(`Successfully built ${shortId(imageId)}\n`),
      ...names.map((name) => streamLine(`Successfully tagged ${name}\n`)),
    ];
  }

  /** Returns the final lines of a failed build, which are the undisplayed steps up to and including the failed one. */
  fail(): readonly StepLine[] {
    const failed = [...this.#steps.entries()].find(([, { vertex }]) => isFailed(vertex));
    const lines: StepLine[] = [];
    while (failed !== undefined && this.#currentStep <= failed[0]) {
      const shown = this.#steps.get(this.#currentStep);
      this.#currentStep += 1;
      if (shown?.vertex.startedMs !== undefined) lines.push(...this.#begin(shown));
    }
    return lines;
  }

  #change(vertex: Vertex): readonly StepLine[] {
    const { instruction } = vertex;
    if (instruction === undefined) return [];
    const known = this.#steps.get(instruction.number);
    if (known === undefined) {
      const fresh = { isHeaderTold: false, isRunTold: false, held: [], heldCharacters: 0 };
      this.#steps.set(instruction.number, { vertex, ...fresh });
    } else known.vertex = vertex;
    this.#numbers.set(vertex.id, instruction.number);
    return this.#advance();
  }

  /** Returns the lines of all steps that can be displayed now, in order. */
  #advance(): readonly StepLine[] {
    const lines: StepLine[] = [];
    for (;;) {
      const shown = this.#steps.get(this.#currentStep);
      if (shown?.vertex.startedMs === undefined) return lines;
      lines.push(...this.#begin(shown));
      if (shown.vertex.completedMs === undefined || shown.vertex.error !== undefined) return lines;
      lines.push(...this.#complete(shown));
      this.#currentStep += 1;
    }
  }

  #begin(shown: DisplayedStep): readonly StepLine[] {
    const { instruction } = shown.vertex;
    if (shown.isHeaderTold || instruction === undefined) return [];
    shown.isHeaderTold = true;
    const { number, count, text } = instruction;
    const held = shown.held.splice(0);
    return [
      streamLine(`Step ${number}/${count} : ${text}`),
      streamLine('\n'),
      ...held.flatMap((each) => this.#print(shown, each)),
    ];
  }

  #complete(shown: DisplayedStep): readonly StepLine[] {
    const { id, instruction, isCached, name } = shown.vertex;
    const text = instruction?.text ?? '';
    const lines: StepLine[] = [];
    const isFrom = /^from\s/i.test(text);
    if (!isFrom) {
      // An instruction that only changes the image configuration has no name. It counts as cached if all earlier steps
      // were.
      const fromCache = name === '' ? this.#allCached : isCached === true;
      this.#allCached &&= fromCache;
      if (fromCache) lines.push(streamLine(' ---> Using cache\n'));
      else if (/^run\s/i.test(text)) {
        lines.push(...this.#runningLines(shown));
        lines.push(streamLine(` ---> Removed intermediate container ${shortId(id)}\n`));
      }
    }
    lines.push(streamLine(` ---> ${shortId(instruction?.result ?? id)}\n`));
    return lines;
  }

  #runningLines(shown: DisplayedStep): readonly StepLine[] {
    if (shown.isRunTold) return [];
    shown.isRunTold = true;
    return [streamLine(` ---> Running in ${shortId(shown.vertex.id)}\n`)];
  }

  #print(shown: DisplayedStep, text: string): readonly StepLine[] {
    if (shown.isHeaderTold) {
      return [...this.#runningLines(shown), { line: { stream: text }, isOutput: true }];
    }
    if (shown.heldCharacters > MAX_BUFFERED_CHARACTERS) return [];
    shown.heldCharacters += text.length;
    shown.held.push(shown.heldCharacters > MAX_BUFFERED_CHARACTERS ? CLIPPED : text);
    return [];
  }

  /** Decodes output as a stream, because a UTF-8 character can be split across events. */
  #decode({ vertex, stream, data }: Extract<BuildEvent, { kind: 'log' }>): string {
    const key = `${vertex} ${stream}`;
    const decoder = this.#decoders.get(key) ?? new TextDecoder();
    this.#decoders.set(key, decoder);
    return decoder.decode(data, { stream: true });
  }
}

function streamLine(stream: string): StepLine {
  return { line: { stream }, isOutput: false };
}

function isFailed({ error }: Vertex): boolean {
  return error !== undefined && !isOutsideError('cancelled', error);
}

/** Returns the 12-character id that `docker images` shows, such as `a1b2c3d4e5f6`. */
function shortId(digest: string): string {
  return digest.replace(/^sha256:/, '').slice(0, 12);
}
