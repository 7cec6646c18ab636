// In the long run, these tests run with screenshots.
import './accessibility.e2e.spec';
