// In the long run, these tests run with more kills.
import './replicas.e2e.spec';
