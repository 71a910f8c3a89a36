import { ShoalError } from '../errors.ts';

export class TemplateError extends ShoalError {
  readonly problem: string;
  readonly line: number | undefined;
  constructor(problem: string, line?: number) {
    super('invalid-argument', `template: ${line === undefined ? '' : `line ${line}: `}${problem}`);
    this.problem = problem;
    this.line = line;
  }
}

export function templateError(problem: string, line?: number): ShoalError {
  return new TemplateError(problem, line);
}
