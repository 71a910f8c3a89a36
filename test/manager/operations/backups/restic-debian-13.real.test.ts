import { resticSuite } from './restic-suite.ts';

resticSuite('trixie');
