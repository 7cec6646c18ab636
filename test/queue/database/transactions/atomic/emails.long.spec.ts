// The same tests, with more random programs.
import './emails.slow.spec';
