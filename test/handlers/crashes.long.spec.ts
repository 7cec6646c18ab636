// In the long run, these tests run with more events and clients.
import './crashes.e2e.spec';
