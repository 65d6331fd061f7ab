//! Starts and ends processes, and cuts the power of machines.

use rustix::io::Errno;

use super::kernel::Call;
use super::state::{Crash, Fd, Kernel, MachineId, Object, Process, ProcessId};

impl Call {
    /// Ends the calling process. Does not return.
    pub(super) fn exit(&mut self) {
        let process = self.process();
        self.end_process(process);
        self.switch();
    }
}

impl Kernel {
    /// Adds a process. The next thread that is created becomes its main thread.
    pub(super) fn begin_process(&mut self, machine: MachineId) -> ProcessId {
        self.machines[machine].is_on = true;
        self.processes.push(Process { machine, is_running: true, is_frozen: false });
        *self.starting.insert(self.processes.len() - 1)
    }

    pub(super) fn crash(&mut self, crash: &Crash) {
        for &machine in &crash.machines {
            self.machines[machine].tripwire = None;
            for process in 0..self.processes.len() {
                if self.processes[process].machine == machine && self.processes[process].is_running {
                    self.end_process(process);
                    self.crashes += 1;
                }
            }

            // Without power, a machine cannot even tell its peers that the connections have ended.
            if let Some(power_loss) = crash.power_loss {
                self.machines[machine].is_on = false;
                self.forget_connections(machine);

                let files = self.machines[machine].files();
                self.machines[machine].before_power_loss.get_or_insert(files);
                for (_, disk) in &mut self.machines[machine].disks {
                    disk.lose_power(power_loss, &mut self.random);
                }
            }
        }
    }

    fn end_process(&mut self, process: ProcessId) {
        self.processes[process].is_running = false;
        self.ready.retain(|thread| self.threads[*thread].process != process);

        let own = self.descriptors.iter().filter(|(_, descriptor)| descriptor.process == process);
        for fd in own.map(|(fd, _)| *fd).collect::<Vec<_>>() {
            self.close(fd).unwrap();
        }
    }

    pub(super) fn close(&mut self, fd: Fd) -> Result<(), Errno> {
        let descriptor = self.descriptors.remove(&fd).ok_or(Errno::BADF)?;
        match descriptor.object {
            Object::Stream(end) => self.close_stream(end),
            Object::Listener(port, backlog) => {
                self.network.listeners.remove(&(self.processes[descriptor.process].machine, port));
                backlog.into_iter().for_each(|end| self.abort_stream(end));
            }
            Object::File(_) | Object::Socket(..) | Object::Poll(_) | Object::Waker | Object::Signals => {}
        }
        Ok(())
    }
}
