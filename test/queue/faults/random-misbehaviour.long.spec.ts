// In the long run, these tests run with more rounds.
import './random-misbehaviour.e2e.spec';
