// In the long run, these tests run with more rounds.
import './hostile-random.e2e.spec';
