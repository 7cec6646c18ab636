// In the long run, this test runs on every platform.
import './small-heap.e2e.spec';
