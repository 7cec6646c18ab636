// In the long run, these tests run with more random runs.
import './transactions.slow.spec';
