// In the long run, these tests run with more events.
import './crashes.e2e.spec';
